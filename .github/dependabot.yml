# Dependabot cannot read the versions in scripts. RELEASING.md has a step for those.
#
# Each ecosystem gets one pull request for all its minor updates. A new version waits for a week, because most malicious
# releases are found and withdrawn by then. Security updates wait for neither the schedule nor that week.
version: 2

updates:
  - package-ecosystem: gomod
    directories:
      - /
      - /bench
      - /bench/etcd
      - /examples/fencing
      - /tests/faults/fencing
      - /tests/clients/redis/go
      - /tools
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      go: {update-types: [minor, patch]}
    ignore:
      # Newer versions do not build with raft-boltdb 2.3.1. Update the two together, by hand.
      - dependency-name: github.com/hashicorp/raft
        update-types: ["version-update:semver-minor", "version-update:semver-patch"]
      # Not every module proxy serves the newer versions. RELEASING.md has the steps of the upgrade.
      - dependency-name: github.com/hashicorp/raft-wal
        update-types: ["version-update:semver-minor", "version-update:semver-patch"]

  # After an update of the console's packages, run "make console" and commit the bundle.
  - package-ecosystem: npm
    directories:
      - /internal/httpapi/console
      - /sdk/typescript
      - /tests/e2e/console
      - /tests/clients/redis/js/ioredis
      - /tests/clients/redis/js/noderedis
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      npm: {update-types: [minor, patch]}
    ignore:
      # These are the types of the oldest Node.js that the library supports.
      - dependency-name: "@types/node"
        update-types: ["version-update:semver-major"]

  - package-ecosystem: pip
    directories:
      - /sdk/python
      - /tests/docs/testdata/python
      - /tests/e2e/openai
      - /tests/clients/redis/python
      - /tests/clients/sdk/python
      - /tools/site
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      python: {update-types: [minor, patch]}

  - package-ecosystem: maven
    directories:
      - /sdk/java
      - /bench/java
      - /tests/docs/testdata/java
      - /tests/clients/redis/java
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      java: {update-types: [minor, patch]}

  - package-ecosystem: cargo
    directories:
      - /tests/clients/redis/rust
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      rust: {update-types: [minor, patch]}

  - package-ecosystem: docker
    directories:
      - /
    schedule: {interval: monthly}
    cooldown: {default-days: 7}

  - package-ecosystem: github-actions
    directories:
      - /
      - /.github/actions/setup
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions: {patterns: ["*"]}
