# `make` or `make help` lists the main targets, and `make help-all` the others too.

SHELL       := /bin/bash
.SHELLFLAGS := -euo pipefail -c
GO          ?= go
FUZZTIME    ?= 30s
IMAGE       ?= semserver
VERSION     ?= $(shell git describe --tags --always --dirty 2>/dev/null || echo devel)
TOOL        := $(GO) tool -modfile='$(CURDIR)/tools/go.mod'
LDFLAGS     := -s -w -X github.com/semserver/semserver/internal/version.release=$(VERSION)

export PATH := $(CURDIR)/.cache/bin:$(PATH)

# Builds, tests and linters use the same settings, so that Go compiles each package only once. The race detector needs cgo.
export CGO_ENABLED := $(if $(RACE),1,0)
export GOFLAGS     := $(filter-out -trimpath,$(shell $(GO) env GOFLAGS)) -trimpath

# RACE=1 turns on the race detector. It skips go vet, which would analyze all dependencies a second time.
GO_TEST := $(GO) test -timeout 20m
ifdef RACE
GO_TEST := GORACE='suppressions=$(CURDIR)/tools/race-suppressions.txt' $(GO) test -race -vet=off -timeout 20m
endif

.DEFAULT_GOAL := help

##@ Try it

.PHONY: demo
demo: ## Show in half a minute how a semaphore protects a database from 121 starting pods
	@echo "Building semserver, semctl and the demo. The first time takes a few minutes."
	@$(MAKE) --silent --no-print-directory build
	@CGO_ENABLED=0 $(GO) build -trimpath -o .cache/demo ./examples/pods
	@.cache/demo $(ARGS)

.PHONY: run
run: build ## Build both programs, and run one node with its data in ./semserver-data (ARGS='--flag …' adds flags)
	bin/semserver $(ARGS)

.PHONY: build
build: ## Build bin/semserver and bin/semctl
	CGO_ENABLED=0 $(GO) build -trimpath -ldflags '$(LDFLAGS)' -o bin/ ./cmd/semserver ./cmd/semctl

##@ Check a change

# Without its build tag, tests/docs only checks the links, flags and directives of the pages.
# EXCEPT is a pattern of packages to leave out.
PACKAGES = $$($(GO) list ./... | grep -vE '/semserver/tests/$(if $(EXCEPT),|$(EXCEPT))') ./tests/docs

# Most tests wait for timers or for other processes. So every suite runs more of them at once than there are cores.
# A larger heap saves a third of the processor time of the random tests.
.PHONY: test
test: redis ## Run the tests that are next to the code, and check the documentation (PKG=./fsm ARGS='-run Lease' RACE=1)
	GOGC=400 $(GO_TEST) -p 4 -parallel 8 $(or $(PKG),$(PACKAGES)) $(ARGS)

# The state machines of both modes are single-threaded, and their random tests are the slowest under the race detector.
.PHONY: test-race
test-race: ## Run the concurrent parts of "make test" with the race detector
	$(MAKE) test RACE=1 ARGS=-short EXCEPT='/fsm|/script'
	$(MAKE) test RACE=1 ARGS='-run Concurrently' PKG=./fsm

.PHONY: lint
lint: ## Lint every Go module, and check go.mod and the generated codecs
	GO='$(GO)' tools/lint

.PHONY: generate
generate: ## Regenerate the codecs of the state machine and the reference pages
	$(GO) generate ./fsm
	$(GO) test ./server ./cmd/semserver ./cmd/semctl -run TestReference -update

##@ Test with real processes

.PHONY: test-e2e
test-e2e: redis prometheus ## tests/e2e: servers and semctl, as a user meets them (ARGS='-run Restore' RACE=1)
	@tools/install tmux
	$(GO_TEST) ./tests/e2e $(ARGS)

.PHONY: test-faults
test-faults: redis ## tests/faults: crashes, partitions, failing disks and Redis (ARGS='-run Disk' RACE=1)
	$(GO_TEST) -parallel 4 ./tests/faults ./tests/faults/internal/... $(ARGS)

.PHONY: test-clients
test-clients: ## tests/clients: our libraries, and third-party Redis clients
	$(MAKE) test-sdk test-redis-clients ARGS=

.PHONY: test-sdk
test-sdk: redis ## tests/clients/sdk: only our libraries (DRIVERS=java,go MODES=one ARGS='-run Outage')
	$(GO) -C tests/clients/sdk test -tags sdk -parallel 16 -timeout 30m $(ARGS)

# Six pages at once keep two cores busy. More would only slow each one down, until its leases and timeouts expire.
.PHONY: test-docs
test-docs: build redis ## tests/docs: the commands and the code on every page (ARGS='-run /migrate')
	tests/docs/setup
	$(GO) test -tags docs -count=1 -parallel 6 -timeout 20m ./tests/docs $(ARGS)

.PHONY: test-deploy
test-deploy: build prometheus ## tests/deploy: the rendered Helm chart, the compose file and the runbooks for systemd
	@tools/install bwrap curl ip openssl python3-venv
	@tools/install-pinned helm kubernetes-validate docker-compose
	$(GO) test -tags deploy -count=1 -parallel 8 ./tests/deploy $(ARGS)

.PHONY: test-java
test-java: build ## sdk/java: one library's own tests and lint (also test-python and test-typescript)
	@tools/install javac mvn
	MAVEN_OPTS="-XX:TieredStopAtLevel=1 $${MAVEN_OPTS:-}" mvn --batch-mode --quiet --file sdk/java spotless:check test $(ARGS)

##@ More: other parts

.PHONY: test-python
test-python: build ## Lint and type-check the Python library, and test it (ARGS='-k gevent')
	sdk/python/tests/run $(ARGS)

.PHONY: test-typescript
test-typescript: build sdk/typescript/node_modules ## Lint and test the TypeScript library
	cd sdk/typescript && npm run -s lint && npm test -s

.PHONY: test-redis-clients
test-redis-clients: redis ## Test the main third-party Redis clients (ARGS='-only jedis'; ARGS=-all needs Rust)
	$(GO) run ./tests/clients/redis $(ARGS)

# Valkey's package has a redis-server and a redis-cli, which the tests find first.
.PHONY: test-valkey
test-valkey: ## Run the suites of Redis mode on Valkey (needs micromamba)
	@tools/install-pinned valkey
	valkey=$$(readlink .cache/bin/valkey); export PATH=$$(dirname "$$valkey"):$$PATH; \
	  redis-server --version | grep Valkey; \
	  GOGC=400 $(GO_TEST) -count=1 -p 4 -parallel 8 ./redisbackend/... $(ARGS); \
	  $(GO_TEST) -count=1 -parallel 4 -run RedisMode ./tests/e2e ./tests/faults $(ARGS)

# Only a PATH on make's command line comes before .cache/bin, which may have another Redis.
.PHONY: test-redis8
test-redis8: ## Run "make test" on Redis 8 (needs micromamba)
	@tools/install-pinned redis8
	redis8=$$(readlink .cache/bin/redis8); export PATH=$$(dirname "$$redis8"):$$PATH; \
	  redis-server --version | grep v=8; \
	  $(MAKE) test PATH="$$PATH"

.PHONY: test-console
test-console: lint-console build redis tests/e2e/console/node_modules ## Test the web console in Chromium
	@tools/install "$${CHROMIUM:-chromium}"
	node --test --test-concurrency=2 --test-reporter=spec tests/e2e/console/*.test.js

.PHONY: lint-console
lint-console: internal/httpapi/console/node_modules ## Check the web console's format, and that its bundle is current
	cd internal/httpapi/console && npm run -s format -- --check && npm run -s build -- --check

.PHONY: test-proxy
test-proxy: ## Test four "semctl proxy" with the official OpenAI client, a leader kill and a proxy kill
	tests/e2e/openai/run $(ARGS)

.PHONY: test-llama
test-llama: ## Test a token budget of "semctl proxy" in front of llama.cpp; downloads a model of 350 MB
	tests/e2e/openai/run --llama $(ARGS)

.PHONY: test-kubernetes
test-kubernetes: ## Test the chart, its runbooks and the examples on the cluster of KUBECONFIG (IMAGE=REPOSITORY VERSION=TAG)
	@tools/install openssl python3
	@tools/install-pinned helm kubectl
	$(GO) test -tags kubernetes -count=1 -parallel 6 -timeout 30m ./tests/deploy/kubernetes -repository '$(IMAGE)' -tag '$(VERSION)' $(ARGS)

.PHONY: test-kind
test-kind: image ## Build the image, and run test-kubernetes on a temporary kind cluster (needs Docker)
	@tools/install-pinned kind
	export KUBECONFIG='$(CURDIR)/.cache/kind.kubeconfig'; \
	  kind create cluster --name semserver-test --wait 5m; \
	  trap 'kind delete cluster --name semserver-test' EXIT; \
	  kind load docker-image --name semserver-test '$(IMAGE):$(VERSION)'; \
	  $(MAKE) test-kubernetes

# actionlint runs shellcheck on the scripts in the workflows.
.PHONY: lint-workflows
lint-workflows: ## Check the workflows, the shell scripts, the issue forms and dependabot.yml
	@tools/install python3-venv
	@tools/install-pinned actionlint shellcheck check-jsonschema
	actionlint
	git grep -lE '^(#!.*[/ ](ba)?sh|# shellcheck shell=.*)$$' -- ':!*.go' ':!*.md' | xargs shellcheck --external-sources --source-path=SCRIPTDIR
	check-jsonschema --quiet --builtin-schema github-actions .github/actions/*/action.yaml
	check-jsonschema --quiet --builtin-schema dependabot .github/dependabot.yml
	check-jsonschema --quiet --builtin-schema github-issue-config .github/ISSUE_TEMPLATE/config.yml
	check-jsonschema --quiet --builtin-schema github-issue-forms $(filter-out %/config.yml,$(wildcard .github/ISSUE_TEMPLATE/*))

.PHONY: govulncheck
govulncheck: ## Look for known vulnerabilities in the Go code that we ship (needs vuln.go.dev)
	$(TOOL) govulncheck ./cmd/... ./client/... ./semservertest/...

##@ More: faults and load

.PHONY: chaos
chaos: ## Run a cluster under random faults (FOR=10m NODES=3 SEED=)
	@mkdir -p .cache
	$(GO) test -count=1 ./cluster -run GuaranteesHoldUnderFaults -fault-seeds=100 -timeout 60m
	$(GO) test -count=20 -v ./cluster -run LeaderWithStuckTransfer -max-grant-gap=5s
	SEMSERVER_CHAOS_TIME=$(or $(FOR),10m) SEMSERVER_CHAOS_NODES=$(or $(NODES),3) SEMSERVER_CHAOS_SEED=$(SEED) \
	  $(GO) test -count=1 -timeout 0 -v -artifacts -outputdir '$(CURDIR)/.cache' -run 'TestSoak|TestLeaderDiskHangs' ./tests/faults

.PHONY: chaos-redis
chaos-redis: redis ## Run Redis mode while Redis loses its data at random (LOSSES=200 SEED=)
	SEMSERVER_CHAOS_LOSSES=$(or $(LOSSES),200) SEMSERVER_CHAOS_SEED=$(SEED) \
	  $(GO) test -count=1 -timeout 0 -parallel 3 -v -run TestRedisModeRandomLosses ./tests/faults

.PHONY: crash-loop
crash-loop: ## Repeatedly kill a node under load (ROUNDS=200)
	SEMSERVER_CRASH_ROUNDS=$(or $(ROUNDS),200) CGO_ENABLED=1 $(GO) test -race -timeout 60m -count=1 -v -run TestCrashLosesNothingAcknowledged ./tests/faults

.PHONY: noisy
noisy: redis ## Run greedy clients beside one that renews a lease (FOR=10s NODES=1 IDLE=yes CGROUP=DIR ARGS='-run /listings')
	SEMSERVER_NOISY_TIME=$(FOR) SEMSERVER_NOISY_NODES=$(NODES) SEMSERVER_NOISY_IDLE=$(or $(IDLE),yes) SEMSERVER_NOISY_CGROUP=$(CGROUP) \
	  $(GO) test -tags noisy -count=1 -timeout 60m -v ./tests/faults/noisy $(ARGS)

.PHONY: fencing
fencing: ## Count the updates that paused holders lose in PostgreSQL and MariaDB, without and with fencing (FOR=30s for both, Linux)
	@tools/install postgres mariadb
	$(GO) -C examples/fencing test ./...
	$(GO) -C tests/faults/fencing test -timeout 0 -for $(or $(FOR),30s) $(ARGS)

.PHONY: test-spin
test-spin: ## Check the models of the parallel log write and of leases with spin (SIZE=long)
	@tools/install spin cc
	tests/spin/check $(SIZE)

.PHONY: fuzz
fuzz: ## Run every fuzz target (FUZZTIME=30s each)
	GO='$(GO)' tools/fuzz $(FUZZTIME)

.PHONY: track-record
track-record: redis ## Bring back each serious bug of the past, and check that its test finds it (BUGS=revoked-reissue)
	GO='$(GO)' tests/faults/trackrecord/run $(BUGS)

.PHONY: bench
bench: redis ## Compare with Redis, Redisson, ZooKeeper and etcd on this machine (about 26 minutes; ARGS='-h' lists options)
	@tools/install javac mvn
	@tools/install-pinned redis8 || echo "Using the Redis on the PATH instead."
	$(GO) -C bench build -o ../.cache/bench/bench .
	.cache/bench/bench $(ARGS)

.PHONY: nightly
nightly: ## Run the long fault, fuzz, client and release suites (about two hours)
	MAKE='$(MAKE)' .ci/nightly

##@ More: the console, the site and releases

.PHONY: console
console: internal/httpapi/console/node_modules ## Format the web console's source and rebuild its bundle
	cd internal/httpapi/console && npm run -s format -- --write && npm run -s build

.PHONY: site
site: ## Build the documentation site in .cache/site, and check its links
	tools/site/run

.PHONY: site-serve
site-serve: site ## Build the site and serve it at http://127.0.0.1:8000 (PORT=8000)
	python3 -m http.server --bind 127.0.0.1 --directory .cache/site $(or $(PORT),8000)

.PHONY: image
image: ## Build the container image
	docker build --build-arg VERSION=$(VERSION) -t $(IMAGE):$(VERSION) .

.PHONY: release-snapshot
release-snapshot: ## Build archives, packages, checksums and SBOMs in dist/, without publishing
	@tools/install help2man
	@tools/install-pinned goreleaser helm syft
	goreleaser release --clean --snapshot

.PHONY: test-image
test-image: ## Build the container image without a daemon or a registry, and run it (Linux)
	@tools/install buildah ip openssl
	tests/deploy/image.sh

.PHONY: test-release
test-release: ## Build a release, then install and use its archive, libraries and deb (Debian or Ubuntu, needs sudo)
	@tools/install systemd-analyze ip gpg zip jq curl python3-venv
	@tools/install-pinned goreleaser twine
	goreleaser check
	tests/deploy/release.sh
	tests/deploy/deb.sh dist/github/*_$$(dpkg --print-architecture).deb

# A line that starts with "##@" is a heading, and a target's description follows "##". A long description continues on a
# second line, at its parenthesis. The short help ends before the first heading that starts with "More".
.PHONY: help help-all
help help-all:
	@awk -F ':.* ## ' -v target=$@ ' \
	  /^##@ More/ && target == "help" { print "\n\"make help-all\" also lists chaos, bench, the site, releases and more."; exit } \
	  /^##@ / { printf "%s%s\n", headings++ ? "\n" : "", substr($$0, 5) } \
	  /^[a-z0-9-]+:.* ## / { if (length($$2) > 90) sub(/ \(/, sprintf("\n%24s(", ""), $$2); printf "  %-19s %s\n", $$1, $$2 } \
	  ' $(MAKEFILE_LIST)

# The next targets install missing test dependencies.
.PHONY: redis
redis:
	@tools/install redis-server redis-cli

.PHONY: prometheus
prometheus:
	@tools/install prometheus promtool

%/node_modules: %/package-lock.json
	@tools/install node npm
	npm ci --prefix $* --loglevel=error --no-audit --no-fund --ignore-scripts
