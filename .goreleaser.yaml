# The archives, packages and SBOMs of a release. GoReleaser only builds them, so it always runs with --snapshot.
# The release workflow publishes them once everything else is built too.
version: 2
project_name: semserver

snapshot:
  # tools/release-build sets RELEASE.
  version_template: '{{ envOrDefault "RELEASE" (printf "%s-SNAPSHOT-%s" .Version .ShortCommit) }}'

before:
  hooks:
    - tools/notices --check
    - deploy/packaging/generate {{ .Version }}

builds:
  - &build
    id: semserver
    binary: semserver
    main: ./cmd/semserver
    goos: [linux, darwin] # tools/notices lists the platforms too
    goarch: [amd64, arm64]
    env: [CGO_ENABLED=0]
    flags: [-trimpath]
    ldflags: ["-s -w -X github.com/semserver/semserver/internal/version.release=v{{ .Version }}"]
    mod_timestamp: "{{ .CommitTimestamp }}"
  - <<: *build
    id: semctl
    binary: semctl
    main: ./cmd/semctl

archives:
  - files:
      - LICENSE
      - THIRD_PARTY_NOTICES
      - README.md
      - CHANGELOG.md
      - {src: .cache/release/completions/*, dst: completions}
      - {src: .cache/release/man/*, dst: man}
      - {src: deploy/prometheus/alerts.yaml, dst: monitoring/alerts.yaml}
      - {src: deploy/grafana/dashboard.json, dst: monitoring/dashboard.json}

nfpms:
  - formats: [deb, rpm]
    description: Distributed semaphore that speaks the Redis protocol
    homepage: https://github.com/semserver/semserver
    maintainer: The semserver authors
    license: Apache-2.0
    section: database
    contents:
      - {src: deploy/systemd/semserver.service, dst: /usr/lib/systemd/system/semserver.service}
      - {src: deploy/systemd/semserver-backup.service, dst: /usr/lib/systemd/system/semserver-backup.service}
      - {src: deploy/systemd/semserver-backup.timer, dst: /usr/lib/systemd/system/semserver-backup.timer}
      - {src: deploy/systemd/semserver.yaml, dst: /etc/semserver/semserver.yaml, type: config|noreplace}
      - {src: deploy/prometheus/alerts.yaml, dst: /usr/share/semserver/alerts.yaml}
      - {src: deploy/grafana/dashboard.json, dst: /usr/share/semserver/dashboard.json}
      - {src: LICENSE, dst: /usr/share/doc/semserver/copyright}
      - {src: THIRD_PARTY_NOTICES, dst: /usr/share/doc/semserver/THIRD_PARTY_NOTICES}
      - {src: .cache/release/man/*, dst: /usr/share/man/man1/}
      - {src: .cache/release/completions/semctl.bash, dst: /usr/share/bash-completion/completions/semctl}
      - {src: .cache/release/completions/semctl.fish, dst: /usr/share/fish/vendor_completions.d/semctl.fish}
      - {src: .cache/release/completions/semctl.zsh, dst: /usr/share/zsh/vendor-completions/_semctl, packager: deb}
      - {src: .cache/release/completions/semctl.zsh, dst: /usr/share/zsh/site-functions/_semctl, packager: rpm}
    scripts:
      postinstall: deploy/packaging/postinstall
      preremove: deploy/packaging/preremove
      postremove: deploy/packaging/postremove
    overrides: # for useradd
      deb: {dependencies: [passwd]}
      rpm: {dependencies: [/usr/sbin/useradd]}

sboms:
  - artifacts: archive
    args: [$artifact, --output, spdx-json=$document]
    env: [SYFT_CHECK_FOR_APP_UPDATE=false]

checksum:
  name_template: checksums.txt

release:
  disable: true
