# make help lists the targets.
GO ?= go
BIN := $(CURDIR)/bin
MINUTES ?= 60
SOAK ?= 10
RUNS ?= 10
FUZZTIME ?= 2m
IMAGE ?= heddle:local
POSTGRES ?= 16 17 18
SEED ?= $(shell date +%s)
CORES := $(shell getconf _NPROCESSORS_ONLN)
BUSY ?= $(CORES)
# Run one more package than there are processors, because tests often wait.
ATONCE ?= $(shell echo $$(($(CORES) + 1)))
# The packages of the main module that have tests: "go test ./..." would also compile the others. The slowest start first.
PACKAGES = $$($(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./engine/store ./engine/views ./raftsched/... ./sdk/... ./internal/test/smoke ./...)
# The arguments that run only the tests behind the build tag "slow".
SLOW_FILES = $(shell grep -rl --include='*_test.go' '^//go:build slow' cmd dag engine examples internal raftsched schema sdk)
SLOW_PACKAGES = $(sort $(addprefix ./,$(dir $(SLOW_FILES))))
SLOW_TESTS = -tags slow -run '^($(shell grep -ho '^func Test[A-Za-z0-9_]*' $(SLOW_FILES) | cut -d ' ' -f 2 | paste -s -d '|' -))$$' $(SLOW_PACKAGES)
# The packages of the module test, without packaging. The slowest start first.
SYSTEM_PACKAGES := ./admin ./sdk ./cli ./api ./history ./conformance ./manual ./cluster/... ./examples ./internal/...
# What "make test" and "make flakes" run. It may include flags, such as -run.
TESTS ?= $(PACKAGES)
# The most concurrent packages. "make race" also covers the others, such as engine, engine/store and engine/seat.
RACE_PACKAGES := ./raftsched ./raftsched/internal/... ./sdk ./sdk/internal/... ./engine/api ./engine/finish ./engine/lead ./engine/live \
	./internal/concurrency/group ./internal/network/port ./internal/test/smoke
# GOGC: compiler, linker and tests take more memory, and spend less time on collecting it.
QUICKLY := GOGC=400 tools/in-memory.sh
# Runs "go test" for each group of arguments between "--", and ends with a summary.
REPORT := $(QUICKLY) $(GO) run -ldflags=-s ./internal/test/testreport
# No flags for the compiler: all targets, the examples and a plain "go test" then share what was compiled.
TEST_FLAGS := -vet=off -ldflags=-s -p $(ATONCE) -timeout 45m
# The race detector needs its own build of everything, so it can do without the debugger's tables.
RACE_FLAGS := -race -gcflags=all=-dwarf=false $(TEST_FLAGS)
# These modules have many dependencies of their own, which take minutes to compile.
COSTLY_MODULES := bench test/libraries
OTHER_MODULES := . test examples/shop flowcheck tools
# The inputs and outputs of the generators for SQL, and of those for the API.
GENERATED_SQL := queries schema/*.sql sqlc.yaml tools/go.mod tools/rowgen tools/sqlflags engine/tables/flags.go engine/model/flow.go dag/dag.go \
	internal/gen/heddle/v1/common.pb.go internal/gen/heddle/v1/schedule.pb.go tools/verify-generated.sh internal/gen/db internal/gen/server
GENERATED_API := proto go.mod tools/go.mod tools/tsgen tools/verify-generated.sh internal/gen/heddle \
	engine/admin/ui/src/gen/api.ts sdk/typescript/buf.gen.yaml sdk/typescript/package-lock.json sdk/typescript/src/gen
# "make -n" would run a line that names $(MAKE) directly, and tools/if-changed.sh would record the dry run as a success.
SUBMAKE := $(MAKE)
TYPESCRIPT := sdk/typescript
UI := engine/admin/ui

.PHONY: help build release image test test-race test-system test-typescript lint verify verify-generated verify-sql verify-api test-all test-large test-packaging \
	test-mutants test-libraries test-postgres cross-build race vulncheck flakes fuzz node-modules tools sql-tools api-tools generate generate-sql ui screenshots bench bench-node soak endurance chaos

help: ## list the targets
	@grep -hE '^[a-z-]+:.*##' $(MAKEFILE_LIST) | sed -E 's/:[^#]*## /\t/' | expand -t 16

build: ## build heddle, engine and worker into bin/
	$(GO) build -o $(BIN)/ ./cmd/...

release: node-modules ## build the archives and npm packages for Linux, macOS and Windows into dist/ (needs goreleaser and npm); publishes nothing
	tools/release.sh

image: ## build the container image IMAGE=heddle:local (needs Docker)
	version=$$(tools/version.sh) && docker build -f deploy/Dockerfile --build-arg VERSION=$$version -t $(IMAGE) .

test: ## run the package tests, and one end-to-end test of each main use; Postgres is found on the machine or downloaded
	@$(REPORT) $(TEST_FLAGS) $(TESTS)

test-race: ## run the concurrent packages and TestEverythingAtOnce under the race detector (needs a C compiler)
	@$(REPORT) -tags slow $(RACE_FLAGS) $(RACE_PACKAGES) -- -C test $(RACE_FLAGS) -run '^TestEverythingAtOnce$$' ./sdk

# The groups of arguments for testreport that run the system tests, and the tests of the small modules.
SYSTEM_TESTS = -C test $(TEST_FLAGS) $(SYSTEM_PACKAGES) $(foreach module,examples/shop flowcheck tools,-- -C $(module) $(TEST_FLAGS) ./...)

test-system: ## run the system tests and the slow package tests at their small size (needs Chromium, Node and Python, or skips some)
	@if command -v npm >/dev/null; then $(MAKE) --no-print-directory node-modules; fi
	@$(REPORT) $(SYSTEM_TESTS) -- $(TEST_FLAGS) $(SLOW_TESTS)

test-typescript: node-modules ## test the TypeScript SDK, its manual and its example (needs Node 26 and npm)
	cd $(TYPESCRIPT) && npm test

test-all: export HEDDLE_TOOLS := required
test-all: ## run everything, with large rounds; fails if a tool is missing (".ci/run test-all" installs them)
	$(MAKE) --keep-going FORCE=1 verify lint test-race test-large test-mutants test-typescript test-packaging test-libraries test-postgres cross-build

test-large test-packaging: TEST_FLAGS += -timeout 2h
test-large: node-modules ## run the package and system tests with large rounds: chaos, every page in each look, 100,000 jobs
	@HEDDLE_TEST=all $(REPORT) $(SYSTEM_TESTS) -- -tags slow $(TEST_FLAGS) $(PACKAGES) $(SLOW_PACKAGES)

test-mutants: ## compile each deliberate bug in testdata/mutants.txt, and check that a test catches it
	@$(REPORT) $(TEST_FLAGS) -timeout 2h -count=1 -run '^TestMutants$$' ./dag ./internal/flow ./raftsched/dispatch -mutants.compile

test-packaging: ## test a release, the files in deploy/, and Heddle behind proxies
	@HEDDLE_TEST=all $(REPORT) -C test $(TEST_FLAGS) ./packaging/...

test-libraries: ## test Heddle with database libraries, OpenTelemetry and an OpenID provider
	@$(REPORT) -C test/libraries $(TEST_FLAGS) -count=1 ./...

test-postgres: ## run the tests of the tables on POSTGRES="16 17 18", from conda-forge (needs micromamba)
	POSTGRES='$(POSTGRES)' $(QUICKLY) tools/test-postgres.sh $(TEST_FLAGS)

# These builds are never run, so they are not optimized.
cross-build: ## check that Heddle builds for macOS and Windows
	GOOS=darwin CGO_ENABLED=0 $(GO) build -gcflags='all=-N -l -dwarf=false' ./...
	GOOS=windows CGO_ENABLED=0 $(GO) build -gcflags='all=-N -l -dwarf=false' ./cmd/... ./sdk/...

race: ## run all package tests, and the system tests of the API, the cluster and the SDK, under the race detector
	@$(REPORT) -tags slow $(RACE_FLAGS) $(PACKAGES) $(SLOW_PACKAGES) -- -C test $(RACE_FLAGS) ./api ./cluster ./sdk

vulncheck: ## look for known vulnerabilities in the code that Heddle calls (needs the network)
	$(GO) run golang.org/x/vuln/cmd/govulncheck@latest ./...

node-modules: $(TYPESCRIPT)/node_modules/.package-lock.json $(UI)/node_modules/.package-lock.json

%/node_modules/.package-lock.json: %/package-lock.json
	cd $* && npm ci --silent

flakes: ## run "make test" RUNS=10 times, shuffled and on BUSY processors, and count the failures of each test
	@$(QUICKLY) $(GO) run -ldflags=-s ./internal/test/flakes -runs $(RUNS) -busy $(BUSY) -logs tmp/flakes -- $(TEST_FLAGS) $(TESTS)

fuzz: ## run each fuzz target for FUZZTIME=2m
	tools/fuzz.sh $(FUZZTIME)

# The linter's cache has absolute paths, but finds its entries by content, so checkouts must not share it.
GOLANGCI_LINT := GOLANGCI_LINT_CACHE=$(CURDIR)/tmp/golangci-lint golangci-lint run --allow-parallel-runners -c $(CURDIR)/.golangci.yml ./...

lint: node-modules ## run the linters of Go, TypeScript and Python, and flowcheck on the examples (needs golangci-lint, Node 26, ruff and mypy)
	for module in $(OTHER_MODULES); do (cd $$module && $(GOLANGCI_LINT)) || exit; done
	for module in $(COSTLY_MODULES); do \
		tools/if-changed.sh lint:$$module ".golangci.yml $$module/*.go $$module/go.mod" sh -c "cd $$module && $(GOLANGCI_LINT)" || exit; \
	done
	$(GO) build -C flowcheck -ldflags=-s -o $(BIN)/
	$(GO) vet -vettool=$(BIN)/flowcheck ./examples/...
	cd $(UI) && npm run --silent lint
	tools/lint-python.sh
	cd $(TYPESCRIPT) && npm run --silent check && npm run --silent lint
	cd bench/node && npm ci --silent --ignore-scripts && npm run --silent check && npm run --silent lint

# The generators run for seconds, so optimizing them would take longer than it saves.
BUILD_TOOLS := GOGC=400 CGO_CFLAGS=-O0 $(GO) build -C tools -gcflags='all=-N -l -dwarf=false' -ldflags=-s -o $(BIN)/

tools: sql-tools api-tools ## build the pinned generators into bin/ (sqlc takes some minutes)

sql-tools:
	$(BUILD_TOOLS) github.com/sqlc-dev/sqlc/cmd/sqlc ./rowgen ./sqlflags

api-tools:
	$(BUILD_TOOLS) github.com/bufbuild/buf/cmd/buf connectrpc.com/connect/cmd/protoc-gen-connect-go ./tsgen
	$(GO) build -o $(BIN)/ google.golang.org/protobuf/cmd/protoc-gen-go # in the version of the runtime; buf may require a prerelease

generate: api-tools node-modules ## regenerate internal/gen and sdk/typescript/src/gen from proto/, schema/ and queries/
	cd proto && PATH=$(BIN):$$PATH $(BIN)/buf generate
	cd $(TYPESCRIPT) && $(BIN)/buf generate
	tools/if-changed.sh generated:sql '$(GENERATED_SQL)' || $(SUBMAKE) generate-sql
	$(GO) test ./engine/admin -run TestThePageHasTheTables -update
	$(GO) test ./cmd/heddle -run TestTheReferenceIsFresh -update
	$(GO) test ./internal/release -update
	$(SUBMAKE) verify-generated

generate-sql: sql-tools
	$(BIN)/sqlc generate
	$(BIN)/sqlflags internal/gen/db
	$(BIN)/rowgen internal/gen/db

ui: ## build the admin page into engine/admin/dist (needs Node 26 and npm)
	cd engine/admin/ui && npm ci && npm run build && npm test
	tools/licenses.sh page >tools/page-licenses.txt

screenshots: ## make the pictures of the README and the manual from the examples (needs Chromium)
	HEDDLE_TOOLS=required HEDDLE_SCREENSHOTS=$(CURDIR)/tmp/screenshots $(GO) test -C test $(TEST_FLAGS) -count=1 -run '^TestPicturesOf' ./admin
	for name in stages workflow timeline preview jobs overview; do cp tmp/screenshots/manual-$$name.png docs/$$name.png || exit; done

verify: node-modules verify-generated ## check the API against the releases, that generated code and the admin page are fresh, and that go.mod is tidy
	tools/verify.sh $(OTHER_MODULES) $(COSTLY_MODULES)

verify-generated:
	tools/if-changed.sh generated:sql '$(GENERATED_SQL)' $(SUBMAKE) verify-sql
	tools/if-changed.sh generated:api '$(GENERATED_API)' $(SUBMAKE) verify-api

verify-sql: sql-tools
	tools/verify-generated.sh $(BIN) sql

verify-api: api-tools node-modules
	tools/verify-generated.sh $(BIN) api

SHORT_PEERS = heddle,heddle-three,restate,dbos
LONG = row100,replies100,wide1000,agent200

bench: ## Heddle beside River, Restate, DBOS and Temporal (needs the commands restate-server and temporal)
	cd bench && $(GO) run . -peer heddle,heddle-three,river -w pipeline -runs 30 -json
	cd bench && $(GO) run -tags restate . -peer $(SHORT_PEERS),river -w pipeline,pipeline-bulk -runs 3 -json
	cd bench && $(GO) run . -peer heddle,heddle-three,river -w pipeline-realistic -runs 7 -json
	cd bench && $(GO) run . -peer heddle -w noop,step -runs 5 -json
	cd bench && $(GO) run . -peer heddle,river -w noop,steady,single,chain -seconds 3 -runs 3 -json
	cd bench && $(GO) run . -peer heddle,river -w latency -seconds 3 -runs 7 -json
	cd bench && $(GO) run -tags restate . -peer $(SHORT_PEERS) -w flow4,children4 -seconds 3 -runs 3 -json
	cd bench && $(GO) run -tags restate . -peer $(SHORT_PEERS) -w row4,messages -callers 64 -seconds 3 -runs 7 -json
	cd bench && $(GO) run -tags restate . -peer $(SHORT_PEERS) -w flow4,row4,messages -callers 1 -seconds 1 -runs 7 -json
	cd bench && $(GO) run . -peer heddle-embedded,dbos -w flow4,row4,messages -callers 1 -seconds 3 -runs 7 -json
	cd bench && $(GO) run . -peer heddle,dbos -w flow4,row4,messages -callers 1 -away 2ms -seconds 1 -runs 3 -json
	cd bench && $(GO) run -tags temporal . -peer heddle,heddle-resident,temporal -w $(LONG) -runs 3 -json

bench-node: node-modules ## the TypeScript SDK beside Graphile Worker, pg-boss and DBOS
	cd $(TYPESCRIPT) && npm run --silent build
	cd bench/node && npm ci --silent --ignore-scripts
	cd bench && $(GO) run . -peer heddle,graphile-worker,pg-boss -w node-noop -n 100000 -runs 3 -json $(BENCH_FLAGS)
	cd bench && $(GO) run . -peer heddle,dbos -w node-flow4 -seconds 2 -runs 3 -json $(BENCH_FLAGS)

soak: ## kill leaders for SOAK=10 minutes while 200 schedules are due every second
	HEDDLE_TEST=all $(GO) test -C test ./cluster/chaos -count=1 -v -timeout 0 -run TestSchedulesWhileLeadersDie -chaos.minutes=$(SOAK) -chaos.seed=$(SEED)

endurance: ## run every feature for MINUTES=60, with faults, an upgrade from the last release or the commit FROM, and a moved clock (needs Linux on amd64)
	$(GO) test -C test ./cluster/chaos -count=1 -v -timeout 0 -run TestEndurance $(if $(FROM),-chaos.from=$(FROM)) -chaos.minutes=$(MINUTES) -chaos.seed=$(SEED)

chaos: ## hurt a cluster, then engines that find each other, for MINUTES=60 each as SEED says, then measure failovers
	$(GO) test -C test ./cluster/chaos -count=1 -v -timeout 0 -run 'TestChaos' -chaos.minutes=$(MINUTES) -chaos.seed=$(SEED)
	HEDDLE_TEST=bars $(GO) test -C test ./cluster/chaos -count=1 -v -timeout 0 -run 'TestLeaderKilled|TestRestartInTurn|TestDeployOfReplicas|TestLeaderCutOffPostgres' -chaos.kills=20
