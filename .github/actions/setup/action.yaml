name: Set up the runner
description: Provides what .ci/run expects. The make targets install the rest, with sudo, because GitHub sets CI.

inputs:
  cache:
    description: Whether to reuse Go's caches. A release must not, because other workflows write them.
    default: "true"

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v7
      with:
        go-version: "1.27" # go.mod names the oldest patch release that works, and we want the newest
        check-latest: true
        cache: ${{ inputs.cache }}
        cache-dependency-path: "**/go.sum"
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: actions/setup-node@v7
      with:
        node-version: 26
        package-manager-cache: false
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
    - name: Install Maven
      shell: bash
      working-directory: ${{ runner.temp }}
      env:
        VERSION: 3.10.3
        SHA256: b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1
      run: |
        curl --fail --silent --show-error --output maven.tar.gz \
          "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/$VERSION/apache-maven-$VERSION-bin.tar.gz"
        echo "$SHA256  maven.tar.gz" | sha256sum --check
        tar -xzf maven.tar.gz
        echo "$PWD/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
    - run: echo CC=gcc-14 >>"$GITHUB_ENV" # the runner's default compiler has no -std=c23
      shell: bash
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none

    # The tests build their networks and containers in user namespaces, which Ubuntu 24.04 restricts to root.
    - run: sudo sysctl --write kernel.apparmor_restrict_unprivileged_userns=0
      shell: bash
