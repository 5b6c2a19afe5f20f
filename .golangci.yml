# Configuration for `make lint`. Give a reason for every exclusion.
version: "2"

run:
  build-tags: [deploy, docs, kubernetes, noisy, openai, sdk]

linters:
  default: none
  enable:
    - depguard # allowed imports
    - errcheck
    - errorlint
    - forbidigo
    - gochecknoglobals
    - gochecknoinits
    - govet
    - ineffassign
    - nestif
    - revive
    - staticcheck
    - unused
    - usetesting

  settings:
    depguard: # docs/concepts/design.md, "Packages", explains these rules. Each pattern includes the subpackages.
      rules:
        product: # contains no test code
          files:
            - "$all"
            - "!${config-path}/tests/**"
            - "!${config-path}/bench/**"
            - "!${config-path}/internal/testing/**"
            - "!${config-path}/semservertest/**"
            - "!$test"
          deny:
            - { pkg: "github.com/semserver/semserver/internal/testing", desc: "only tests may import this" }
            - { pkg: "github.com/semserver/semserver/tests", desc: "only tests may import this" }
            - { pkg: "github.com/semserver/semserver/semservertest", desc: "only tests may import this" }
        semaphore: # shared types; depends on no other package
          files: ["${config-path}/semaphore/**", "!$test"]
          list-mode: strict
          allow:
            - $gostd
        fsm: # a pure state machine
          files: ["${config-path}/fsm/**", "!$test"]
          list-mode: strict
          allow:
            - $gostd
            - github.com/semserver/semserver/fsm
            - github.com/semserver/semserver/internal/backupfile
            - github.com/semserver/semserver/internal/glob
            - github.com/semserver/semserver/internal/heap
            - github.com/semserver/semserver/semaphore
            - github.com/tidwall/btree
            - github.com/tinylib/msgp
          deny:
            - { pkg: "os", desc: "the state machine must not do I/O" }
            - { pkg: "net", desc: "the state machine must not do I/O" }
            - { pkg: "sync", desc: "the state machine is single-threaded" }
            - { pkg: "math/rand", desc: "the state machine must be deterministic" }
            - { pkg: "crypto/rand", desc: "the state machine must be deterministic" }
        cluster:
          files: ["${config-path}/cluster/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/redisbackend", desc: "the backends must not depend on each other" }
            - { pkg: "github.com/semserver/semserver/server", desc: "a backend must not depend on a client protocol" }
            - { pkg: "github.com/semserver/semserver/internal/httpapi", desc: "a backend must not depend on a client protocol" }
            - { pkg: "github.com/semserver/semserver/internal/wire", desc: "a backend must not depend on a client protocol" }
        redisbackend:
          files: ["${config-path}/redisbackend/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/cluster", desc: "the backends must not depend on each other" }
            - { pkg: "github.com/semserver/semserver/fsm", desc: "the backends must not depend on each other" }
            - { pkg: "github.com/semserver/semserver/server", desc: "a backend must not depend on a client protocol" }
            - { pkg: "github.com/semserver/semserver/internal/httpapi", desc: "a backend must not depend on a client protocol" }
            - { pkg: "github.com/semserver/semserver/internal/wire", desc: "a backend must not depend on a client protocol" }
        above-the-backends: # the two ports, and all shared packages
          files: ["${config-path}/server/**", "${config-path}/internal/**", "!${config-path}/internal/testing/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/cluster", desc: "reach a backend only through semaphore.Backend" }
            - { pkg: "github.com/semserver/semserver/fsm", desc: "reach a backend only through semaphore.Backend" }
            - { pkg: "github.com/semserver/semserver/redisbackend", desc: "reach a backend only through semaphore.Backend" }
            - { pkg: "github.com/hashicorp", desc: "reach a backend only through semaphore.Backend" }
            - { pkg: "github.com/redis/go-redis", desc: "reach a backend only through semaphore.Backend" }
        server:
          files: ["${config-path}/server/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/internal/httpapi", desc: "only cmd/semserver connects the two ports" }
        httpapi:
          files: ["${config-path}/internal/httpapi/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/server", desc: "only cmd/semserver connects the two ports" }
        requests: # the layer below the ports
          files: ["${config-path}/internal/session/**", "${config-path}/internal/command/**", "!$test"]
          deny:
            - { pkg: "net", desc: "know a connection only as a session.Client" }
            - { pkg: "github.com/semserver/semserver/internal/socket", desc: "know a connection only as a session.Client" }
            - { pkg: "github.com/semserver/semserver/internal/limit", desc: "each port shares its own connections" }
        shared: # backends and clients import these packages too
          files: ["${config-path}/internal/**", "!${config-path}/internal/httpapi/**", "!${config-path}/internal/testing/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/server", desc: "a shared package must not depend on a port" }
            - { pkg: "github.com/semserver/semserver/internal/httpapi", desc: "a shared package must not depend on a port" }
        client: # imported by users, so keep its dependencies minimal
          files: ["${config-path}/client/**", "${config-path}/internal/resp/**", "${config-path}/internal/secretfile/**", "!$test"]
          list-mode: strict
          allow:
            - $gostd
            - github.com/semserver/semserver/client
            - github.com/semserver/semserver/internal/heap
            - github.com/semserver/semserver/internal/resp
            - github.com/semserver/semserver/internal/secretfile
            - github.com/semserver/semserver/internal/wakeup
            - github.com/semserver/semserver/semaphore
            - golang.org/x/sys
        semservertest: # imported by users' tests, so it gets none of our other fixtures
          files: ["${config-path}/semservertest/**", "${config-path}/internal/testing/membackend/**", "!$test"]
          list-mode: strict
          allow:
            - $gostd
            - github.com/semserver/semserver/fsm
            - github.com/semserver/semserver/internal/testing/membackend
            - github.com/semserver/semserver/semaphore
            - github.com/semserver/semserver/server
        semctl:
          files: ["${config-path}/cmd/semctl/**", "${config-path}/cmd/internal/**", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/cluster", desc: "semctl is a client, and contains no server" }
            - { pkg: "github.com/semserver/semserver/fsm", desc: "semctl is a client, and contains no server" }
            - { pkg: "github.com/semserver/semserver/redisbackend", desc: "semctl is a client, and contains no server" }
            - { pkg: "github.com/semserver/semserver/server", desc: "semctl is a client, and contains no server" }
            - { pkg: "github.com/semserver/semserver/internal/httpapi", desc: "semctl is a client, and contains no server" }
    errcheck:
      exclude-functions:
        # Not actionable: the next read or write reports a broken connection.
        - (net.Conn).Close
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (net.Listener).Close
        - (*github.com/semserver/semserver/internal/socket.Conn).Close
        - (*github.com/semserver/semserver/internal/socket.Conn).SetDeadline
        - (*github.com/semserver/semserver/internal/socket.Conn).SetReadDeadline
        - (*github.com/semserver/semserver/internal/socket.Conn).SetWriteDeadline
        # Socket options are best effort.
        - (*net.TCPConn).SetKeepAliveConfig
        - (syscall.RawConn).Control
        - golang.org/x/sys/unix.SetsockoptInt
        # Read errors have already been checked.
        - (io.ReadCloser).Close
        # Never fails.
        - crypto/rand.Read
    forbidigo:
      analyze-types: true
      forbid:
        - { pattern: '^time\.(Now|Since|Until|After|AfterFunc|Tick|NewTimer|NewTicker|Sleep)$', pkg: '^time$', msg: "time is an input of the state machine" }
        - { pattern: '^rand\.', pkg: 'rand', msg: "the state machine must be deterministic" }
        - { pattern: '^raft\.Raft\.(Apply|ApplyLog)$', pkg: '^github\.com/hashicorp/raft$', msg: "only package cluster may propose Raft entries" }
        - { pattern: '^fmt\.Print(|f|ln)$', pkg: '^fmt$', msg: "log, or return the error" }
    nestif:
      min-complexity: 5
    revive:
      rules:
        - name: exported
        - name: package-comments
    staticcheck:
      # QF1008 is off because naming an embedded field shows which layer is meant.
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1008]
    usetesting:
      context-background: false # t.Context is canceled before cleanup functions run
      context-todo: true
      os-chdir: true
      os-mkdir-temp: true
      os-setenv: true
      os-create-temp: true

  exclusions:
    rules:
      # Only the state machine must be deterministic. Its tests may use clocks and randomness.
      - { linters: [forbidigo], path-except: '^fsm/', text: "time is an input|the state machine must be deterministic" }
      - { linters: [forbidigo], path: '_test\.go$', text: "time is an input|the state machine must be deterministic" }
      # Package cluster owns the Raft log.
      - { linters: [forbidigo], path: '^cluster/', text: "may propose Raft entries" }
      # Commands write to standard output. So do the programs in these modules, and the fencing test, which prints a table.
      - { linters: [forbidigo], path: '^(cmd|bench/etcd|tests/faults/fencing|tests/clients/redis/go)/', text: "log, or return the error" }
      # Long tables and scenarios are fine in tests.
      - { linters: [nestif], path: '_test\.go$' }
      # In tests, an ignored error fails a later assertion, and errors are compared exactly.
      - { linters: [errcheck, errorlint], path: '_test\.go$|^(internal/testing|tests|bench)/' }
      # Examples omit error handling that would distract from their point.
      - { linters: [errcheck], path: '^examples/' }
      # Test fixtures, and variables set by the linker.
      - { linters: [gochecknoglobals], path: '_test\.go$|^(internal/testing|tests|bench)/' }
      - { linters: [gochecknoglobals], path: '^internal/version/version\.go$', text: "release" }

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
