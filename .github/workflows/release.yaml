# RELEASING.md explains the steps, and the accounts and secrets that they need.
#
# The jobs that run our tests and dependencies can only read. The jobs that can publish build nothing, and start only
# when everything is built. Each registry has its own job, so that "Re-run failed jobs" completes a partial release.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions: {}

concurrency:
  group: release-${{ github.ref }}

env:
  TAG: ${{ github.ref_name }}
  PRERELEASE: ${{ contains(github.ref_name, '-') }}

defaults:
  run:
    shell: bash # with pipefail

jobs:
  test:
    uses: ./.github/workflows/ci.yaml
    permissions:
      contents: read

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: ./.github/actions/setup
        with: {cache: false}
      - run: make govulncheck
      - run: tools/release-build "$TAG"
      - run: tools/release-notes "$TAG" >dist/notes.md

      - uses: docker/setup-buildx-action@37fe631027851001ddb9b187196cc803df7f5f0e # v4.3.0
        with: {cache-binary: false}
      - uses: docker/build-push-action@53b7df96c91f9c12dcc8a07bcb9ccacbed38856a # v7.3.0
        with:
          context: .
          platforms: linux/amd64,linux/arm64
          build-args: VERSION=${{ github.ref_name }}
          labels: |
            org.opencontainers.image.source=${{ github.server_url }}/${{ github.repository }}
            org.opencontainers.image.revision=${{ github.sha }}
            org.opencontainers.image.version=${{ github.ref_name }}
            org.opencontainers.image.licenses=Apache-2.0
          sbom: true
          outputs: type=oci,dest=dist/image.tar

      - uses: actions/upload-artifact@v7
        with:
          name: dist
          path: |
            dist/github
            dist/pypi
            dist/npm
            dist/maven
            dist/image.tar
            dist/notes.md

  sign:
    needs: [test, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      id-token: write # for Sigstore's certificate
      attestations: write
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - uses: actions/attest@v4
        id: attest
        with:
          subject-path: |
            dist/github/*
            dist/pypi/*
            dist/npm/*
            dist/maven/**/*.jar
      - run: cp "$BUNDLE" provenance.sigstore.json
        env:
          BUNDLE: ${{ steps.attest.outputs.bundle-path }}
      - uses: actions/upload-artifact@v7
        with: {name: provenance, path: provenance.sigstore.json}

  # Maven Central is first, because it checks the most. If it rejects the bundle, nothing has been published.
  maven:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    environment: release
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v7
        with: {persist-credentials: false}
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - run: tools/release-maven sign dist/maven bundle.zip
        env:
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}
      - run: tools/release-maven publish bundle.zip
        env:
          CENTRAL_USERNAME: ${{ secrets.CENTRAL_USERNAME }}
          CENTRAL_PASSWORD: ${{ secrets.CENTRAL_PASSWORD }}

  pypi:
    needs: maven
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      id-token: write # for trusted publishing
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - uses: pypa/gh-action-pypi-publish@release/v1
        with:
          packages-dir: dist/pypi
          skip-existing: true # a previous attempt may have uploaded one of the two files

  npm:
    needs: maven
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      id-token: write # for trusted publishing
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
          package-manager-cache: false
      - run: npm publish ./dist/npm/*.tgz --tag "$CHANNEL"
        env:
          CHANNEL: ${{ env.PRERELEASE == 'true' && 'next' || 'latest' }}

  ghcr:
    needs: maven
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      packages: write
      id-token: write # for Sigstore's certificate
      attestations: write
    env:
      IMAGE: ghcr.io/semserver/semserver
      CHARTS: ghcr.io/semserver/charts
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}

      # skopeo and Helm read Docker's credentials.
      - uses: docker/login-action@4907a6ddec9925e35a0a9e82d7399ccc52663121 # v4.1.0
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}

      - name: Push the image
        id: image
        run: |
          skopeo copy --all --preserve-digests --digestfile digest oci-archive:dist/image.tar "docker://$IMAGE:${TAG#v}"
          echo "digest=$(cat digest)" >>"$GITHUB_OUTPUT"
      - uses: actions/attest@v4
        with:
          subject-name: ${{ env.IMAGE }}
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
          create-storage-record: false
      - name: Tag the signed image as latest
        if: env.PRERELEASE == 'false'
        run: skopeo copy --all --preserve-digests oci-archive:dist/image.tar "docker://$IMAGE:latest"

      - name: Push the chart
        id: chart
        run: |
          helm push dist/github/semserver-chart-*.tgz "oci://$CHARTS" 2>&1 | tee pushed
          sed -n 's/^Digest: /digest=/p' pushed >>"$GITHUB_OUTPUT"
      - uses: actions/attest@v4
        with:
          subject-name: ${{ env.CHARTS }}/semserver
          subject-digest: ${{ steps.chart.outputs.digest }}
          push-to-registry: true
          create-storage-record: false

  # The release page is last, because it notifies the watchers.
  github:
    needs: [pypi, npm, ghcr]
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: release
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - uses: actions/download-artifact@v8
        with: {name: provenance, path: dist/github}
      - run: gh release create "$TAG" dist/github/* --verify-tag --title "$TAG" --notes-file dist/notes.md --prerelease="$PRERELEASE"
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
