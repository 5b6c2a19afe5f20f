# The rules of the house, as far as a machine can check them. Every exclusion says why.
version: "2"

run:
  timeout: 10m

linters:
  default: none
  enable:
    - depguard # who may know whom
    - errcheck
    - errorlint
    - forbidigo
    - funlen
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
    depguard:
      rules:
        semaphore: # the vocabulary: everything points at it, it points at nothing
          files: ["**/semaphore/*.go", "!$test"]
          list-mode: strict
          allow: ["$gostd"]
        fsm: # a pure state machine
          files: ["**/fsm/*.go", "!$test"]
          list-mode: strict
          allow: ["$gostd", "github.com/semserver/semserver/semaphore", "github.com/tidwall/btree"]
          deny:
            - { pkg: "os", desc: "the state machine touches nothing but its input" }
            - { pkg: "net", desc: "the state machine touches nothing but its input" }
            - { pkg: "sync", desc: "the state machine has one caller" }
            - { pkg: "math/rand", desc: "replicas must agree" }
            - { pkg: "crypto/rand", desc: "replicas must agree" }
        server:
          files: ["**/server/*.go", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/cluster", desc: "the server knows engines by semaphore.Backend" }
            - { pkg: "github.com/semserver/semserver/fsm", desc: "the server knows engines by semaphore.Backend" }
            - { pkg: "github.com/semserver/semserver/httpapi", desc: "cmd/semserver wires" }
            - { pkg: "github.com/hashicorp", desc: "the server has never heard of raft" }
        cluster:
          files: ["**/cluster/*.go", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/server", desc: "engines have never heard of the wire" }
            - { pkg: "github.com/semserver/semserver/httpapi", desc: "cmd/semserver wires" }
            - { pkg: "github.com/tidwall/redcon", desc: "engines have never heard of the wire" }
        redisbackend:
          files: ["**/redisbackend/**/*.go", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver/cluster", desc: "one engine has never heard of the other" }
            - { pkg: "github.com/semserver/semserver/server", desc: "engines have never heard of the wire" }
            - { pkg: "github.com/semserver/semserver/httpapi", desc: "engines have never heard of the wire" }
            - { pkg: "github.com/tidwall/redcon", desc: "engines have never heard of the wire" }
        client: # what others import into their programs
          files: ["**/client/*.go", "!$test"]
          list-mode: strict
          allow: ["$gostd", "github.com/semserver/semserver/internal/certificate", "github.com/semserver/semserver/internal/resp", "github.com/semserver/semserver/semaphore", "golang.org/x/sys"]
        httpapi:
          files: ["**/httpapi/*.go", "!$test"]
          deny:
            - { pkg: "github.com/semserver/semserver", desc: "httpapi declares the interfaces that it needs" }
    errcheck:
      exclude-functions:
        # Nobody can act on these: the peer is gone or will be found gone by the next read or write.
        - (net.Conn).Close
        - (net.Conn).SetDeadline
        - (net.Conn).SetReadDeadline
        - (net.Conn).SetWriteDeadline
        - (net.Listener).Close
        # Kernels may refuse a socket option; the connection works without it.
        - (*net.TCPConn).SetKeepAliveConfig
        - (syscall.RawConn).Control
        - golang.org/x/sys/unix.SetsockoptInt
        # What was read has been checked by its reader.
        - (io.ReadCloser).Close
        # It never fails.
        - crypto/rand.Read
    forbidigo:
      analyze-types: true
      forbid:
        - { pattern: '^time\.(Now|Since|Until|After|AfterFunc|Tick|NewTimer|NewTicker|Sleep)$', pkg: '^time$', msg: "time is an input of the state machine" }
        - { pattern: '^rand\.', pkg: 'rand', msg: "replicas must agree" }
        - { pattern: '^raft\.Raft\.(Apply|ApplyLog)$', pkg: '^github\.com/hashicorp/raft$', msg: "cluster/proposer.go alone proposes" }
        - { pattern: '^fmt\.Print(|f|ln)$', pkg: '^fmt$', msg: "log, or return the error" }
    funlen:
      lines: 60
      statements: 45
    nestif:
      min-complexity: 5
    revive:
      rules:
        - name: exported
        - name: package-comments
    staticcheck:
      # QF1008 wants embedded fields left out; naming them says which layer is meant.
      checks: [all, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -QF1008]
    usetesting:
      context-background: false # goroutines that outlive the test's body need a context that does too
      context-todo: true
      os-chdir: true
      os-mkdir-temp: true
      os-setenv: true
      os-create-temp: true

  exclusions:
    rules:
      # Purity is asked of the state machine alone; its tests measure and randomise.
      - { linters: [forbidigo], path-except: '^fsm/', text: "time is an input|replicas must agree" }
      - { linters: [forbidigo], path: '_test\.go$', text: "time is an input|replicas must agree" }
      # The one place that proposes.
      - { linters: [forbidigo], path: '^cluster/', text: "alone proposes" }
      # Programs print.
      - { linters: [forbidigo], path: '^(cmd|tests/bench)/', text: "log, or return the error" }
      # A test is read from top to bottom; a long table or scenario is not a long thought.
      - { linters: [funlen, nestif], path: '_test\.go$' }
      # The conformance suite and the test helpers are tests, though their files are not called so.
      - { linters: [funlen], path: '^(semaphore/semtest|tests)/' }
      # A test that ignores an error fails in what it checks, and compares what is returned, not what it wraps.
      - { linters: [errcheck, errorlint], path: '_test\.go$|^(semaphore/semtest|tests)/' }
      # An example shows one thing; that its own output cannot be written, or a pipe not closed, is another.
      - { linters: [errcheck], path: '^examples/' }
      # A comment begins with the name, but may go on with a comma.
      - { linters: [revive], text: 'should be of the form' }
      # Read-only tables, and what the linker sets.
      - { linters: [gochecknoglobals], path: '^server/', text: "optionWords|flagWords" }
      - { linters: [gochecknoglobals], path: '_test\.go$|^(semaphore/semtest|tests)/' }
      - { linters: [gochecknoglobals], path: '^internal/version/version\.go$', text: "release" }

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
