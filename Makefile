# quick, test, test-seeds, test-clocks, test-mutations and cross-build need only Go. For the others, see docs/contributors/testing.md.
GO ?= go
# The suites compile with the flags of a release, and so share their compiled packages. The compiler collects less garbage.
build_flags = -buildvcs=false '-toolexec=env GOGC=600' $$("$(CURDIR)/packaging/build" --flags) $$($(GO) env GOFLAGS)
test_env = CGO_ENABLED=0 GOFLAGS="$(build_flags)" GO=$(GO)
# At their default sizes, the tests take longer to compile than to run. So they do without inlining, but for the code that runs most.
inlined = klauspost pierrec quire-log/quire/internal/base quire-log/quire/internal/record
less_inlining = '-gcflags=github.com/...=-dwarf=false -l' $(inlined:%=-gcflags=github.com/%/...=-dwarf=false)
ifndef QUIRE_TEST_LONG
quick test test-package: build_flags += $(less_inlining)
quick test test-package: export QUIRE_TEST_INLINING = $(if $(less_inlining),off)
endif
# The tag synctests is franz-go's. With it, a wait for one of its mutexes does not stop the simulated clock.
test_tags = -tags invariants,synctests
test_flags = $(test_tags) -vet=off -timeout 30m
# TEST_EXEC, if set, starts each test binary. CI measures their CPU time with it.
go_test = $(test_env) $(GO) test $(test_flags) $(if $(TEST_EXEC),-exec $(TEST_EXEC))
# The race detector needs cgo. The programs that tests build do not. Some races need more threads than a small machine has cores.
race_env = $(test_env) CGO_ENABLED=1
go_test_race = $(race_env) GORACE=atexit_sleep_ms=50 $(GO) test $(test_flags) -race -exec 'env CGO_ENABLED=0 GOMAXPROCS=8 $(TEST_EXEC) $(1)'
release_locks = $(CURDIR)/.ci/release-locks
# The goroutines of these packages share memory. The tests of the first three run whole nodes, and so reach most other packages.
concurrent = ./internal/testing/simulation ./quiretest ./internal/node ./internal/replica/... ./internal/wire/... ./internal/base/... \
	./internal/storage ./internal/storage/logdir ./internal/storage/journal ./internal/coordinator ./internal/tiered \
	./internal/client ./internal/cluster/quorum ./internal/cluster/liveness ./internal/security/tlsio ./internal/mirror \
	./internal/coordinator/nodetest ./internal/tiered/nodetest ./internal/client/nodetest
# The first seed of the random tests in test-seeds, test-long, test-clocks, test-uneven, test-ordinary and test-oracle.
FIRST ?= 0
# The seed of the property tests; 0 draws a new one.
export RAPID_SEED ?= 1

.PHONY: build run quick test test-seeds test-long test-clients test-console check lint docs fuzz bench

build: ## bin/quire
	$(GO) build -o bin/quire ./cmd/quire

run: ## build, and start a node on ./data
	@$(GO) build -o bin/quire ./cmd/quire
	@./bin/quire serve

quick: ## gofmt, vet, the layers, and the short tests of the changed packages and their direct importers; takes BASE
	@$(test_env) .ci/quick $(test_flags)

test: ## the Go tests; with QUIRE_TEST_LONG=ci, as CI runs them, they include the costliest ones and test-seeds
	@$(test_env) .ci/test $(test_flags)

.PHONY: test-package
test-package: ## the tests of PACKAGES, compiled as for make test; takes RUN
	@$(go_test) -run '$(value RUN)' $(PACKAGES)

.PHONY: test-race compile-race test-race-all test-seeds-all cross-build
test-race: ## the short tests of the concurrent packages, under the race detector and with the locks of a release
	$(call go_test_race,$(release_locks)) -short $(concurrent)

compile-race: ## put what test-race compiles into the build cache
	$(race_env) $(GO) list $(test_tags) -race -test -export $(concurrent) >/dev/null

test-race-all: ## all tests under the race detector, but for the table of all commands
	@status=0; \
	$(call go_test_race,$(release_locks)) -timeout 2h $(concurrent) || status=1; \
	$(go_test_race) $$($(GO) list ./... | grep -vxF "$$($(GO) list $(concurrent) ./internal/testing/everycommand)") || status=1; \
	cd clients && $(go_test_race) ./... && exit $$status

test-seeds: ## the random tests with the seed counts of CI, and every seed that has ever failed; takes FIRST
	$(test_env) QUIRE_TEST_LONG=ci FIRST=$(FIRST) .ci/test-long $(test_flags) $(if $(TEST_EXEC),-exec $(TEST_EXEC))

test-seeds-all: ## the same with their full seed counts
	$(test_env) QUIRE_TEST_LONG=1 FIRST=$(FIRST) .ci/test-long $(test_flags) -timeout 2h

cross-build: ## compile and link for Windows and macOS, and vet the tests for macOS
	$(test_env) GOOS=windows GOARCH=amd64 $(GO) build -o /dev/null ./cmd/quire
	$(test_env) GOOS=darwin GOARCH=arm64 $(GO) build -o /dev/null ./cmd/quire
	for module in . clients; do $(test_env) GOOS=darwin GOARCH=arm64 $(GO) -C $$module vet -tags invariants,synctests ./... || exit; done

.PHONY: test-windows test-arm64
test-windows test-arm64: ## the test broker and the commands under Wine; the same and the storage tests under QEMU
	$(test_env) packaging/systems/test $(@:test-%=%) $(test_flags)

test-long: test-seeds-all test-race-all test-ordinary-all test-uneven test-kafka-all cross-build test-windows test-arm64 ## what takes too long for each push

lint: ## shell, Python and JavaScript files, the workflows, and whether the notices are current
	.ci/lint

.PHONY: notices vulncheck
notices: ## regenerate THIRD_PARTY_NOTICES.txt
	text=$$(GO=$(GO) packaging/notices) && printf '%s\n' "$$text" >THIRD_PARTY_NOTICES.txt

vulncheck: ## look for known vulnerabilities in the code that the binary calls; needs the internet, or VULNDB
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./...

docs: ## regenerate the reference pages
	$(GO) test ./internal/api ./internal/config ./internal/security/routeacl ./cmd/quire -run ReferencePage -update

check: ## gofmt, vet, staticcheck and the rules for new lines; takes PACKAGES
	@$(test_env) .ci/check $(PACKAGES)

test-clients: build ## clients of other languages, and Apache Kafka's own tools, against this build
	./clients/run
	PATH="$(CURDIR)/clients/.cache/venv/bin:$$PATH" $(go_test) -count=1 ./cmd/quire -run TestManual/first-steps.md -whole-pages

.PHONY: test-uneven
test-uneven: build ## all clients, also old ones, replicas, a mirror and a backup on uneven data, with more seeds than test-clients; takes FIRST and SEEDS
	clients/install
	clients/install-old
	OLD_CLIENTS=1 FIRST=$(FIRST) SEEDS=$(or $(filter-out 0,$(SEEDS)),30) clients/.cache/venv/bin/python clients/uneven.py

.PHONY: test-mutations
test-mutations: ## check that the random tests notice the removal of each listed rule
	$(go_test) -count=1 -timeout 0 -v ./internal/testing/overlay -run TestMutations -mutations

.PHONY: coverage-random
coverage-random: ## what 100 simulation seeds and 5,000 histories reach, and the largest functions that they never call
	GO=$(GO) python3 internal/testing/coverage.py

.PHONY: test-clocks
SEEDS ?= 0
test-clocks: ## the cluster simulation with steps of each node's wall clock; takes FIRST and SEEDS
	QUIRE_TEST_LONG=ci $(go_test) -count=1 -timeout 0 -overlay "$$(GO=$(GO) .ci/clock-overlay)" ./internal/testing/simulation \
		-run 'Seeds|DamageHistories|LastingFaults|ClockRefusesWrites' -clock-steps -first $(FIRST) -seeds $(SEEDS)

.PHONY: test-ordinary test-ordinary-all
test-ordinary-all: export QUIRE_TEST_LONG = 1
test-ordinary test-ordinary-all: $(if $(TESTED),,build) ## real processes in situations where nothing is broken; see internal/testing/ordinary/README.md
	internal/testing/ordinary/install
	@$(go_test) -count=1 -timeout 0 -v ./internal/testing/ordinary -run TestSituations -first $(FIRST) -seeds $(SEEDS) \
		-tested '$(or $(TESTED),bin/quire)' -control '$(CONTROL)' -situation '$(SITUATION)' -skips '$(SKIPS)' \
		$(if $(KNOWN),-known=$(KNOWN)) $(if $(JOBS),-jobs $(JOBS))

.PHONY: test-oracle test-wire-oracle
SEQUENCES ?= 300
test-oracle: test-wire-oracle ## also the same random operations on Quire's log and group coordinator and on Kafka's; takes SEQUENCES
	clients/install
	QUIRE_KAFKA_LIBS=$(CURDIR)/clients/.cache/java/libs $(go_test) -count=1 -timeout 60m ./internal/storage -run KafkaOracle -first $(FIRST) -seeds $(SEQUENCES)
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs \
		$(go_test) -count=1 -timeout 60m ./internal/coordinator/group -run KafkaOracle -first $(FIRST) -seeds $(SEQUENCES)
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs $(go_test) -count=1 ./cmd/quire -run ApplyGuideOnKafka

test-wire-oracle: $(if $(TESTED),,build) ## the same random requests to a cluster of Quire and one of Kafka; takes FIRST, SEEDS and TESTED
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs QUIRE_TEST_LONG=ci $(go_test) -count=1 -timeout 60m -parallel 8 \
		./internal/testing/wireoracle -first $(FIRST) -seeds $(SEEDS) -tested '$(abspath $(or $(TESTED),bin/quire))'

.PHONY: test-kafka test-kafka-all
SUITES ?= requests
test-kafka-all: SUITES = all
test-kafka test-kafka-all: $(if $(TESTED),,build) ## Apache Kafka's own tests; takes SUITES, TESTED and JOBS; see clients/kafkatests/README.md
	rm -rf bin/kafkatests
	clients/kafkatests/run.py --quire '$(or $(TESTED),bin/quire)' $(if $(JOBS),--jobs $(JOBS)) \
		$(if $(findstring sandboxes,$(SKIPS)),--may-skip) $(foreach name,$(SUITES),'$(name)')

test-console: build ## the web console: types, lint, and every view in Chromium with axe
	.ci/test-console

.PHONY: test-json-schema
test-json-schema: ## the checker of JSON records against the JSON Schema Test Suite
	suite=$$(.ci/json-schema-suite) && $(go_test) ./internal/serde/jsonschema -run OfficialSuite -suite "$$suite"

.PHONY: test-testkits
test-testkits: build ## the test packages for Python, Node.js and Java: lint, types, and a fresh project that installs each
	GO=$(GO) testkits/test

.PHONY: test-alerts
test-alerts: build ## the alert rules, with promtool and with a real Prometheus
	packaging/test/alerts/run

.PHONY: pictures
pictures: build ## take the manual's pictures of the web console again
	.ci/test-console pictures

.PHONY: test-migration compare-kafka
MODES ?= plain secure
KAFKA_VERSIONS ?= $(or $(KAFKA_VERSION),4.4.0 4.3.2 4.3.1)
test-migration: build ## from Apache Kafka to Quire and back, under load; takes KAFKA_VERSION, and the MODES of clients/README.md
	for v in $(KAFKA_VERSIONS); do export KAFKA_VERSION=$$v; clients/migration/install && python3 clients/migration/run.py $(MODES) || exit; done

compare-kafka: ## list the APIs, records, settings and feature levels that differ from Apache Kafka's; takes KAFKA_VERSION
	libs=$$(clients/migration/jars $(firstword $(KAFKA_VERSIONS))) && $(GO) -C clients build -o ../bin/compare ./compare && bin/compare "$$libs"

.PHONY: dist test-packaging test-testcontainers

dist: ## release archives, deb and rpm packages, test packages and checksums; takes TARGETS, VERSION and DIST
	GO=$(GO) packaging/dist

.PHONY: test-dist
test-dist: ## that two builds of dist are identical, and that their files run outside the checkout; takes TARGETS
	GO=$(GO) packaging/systems/test-dist

.PHONY: wheel npm jar
wheel npm jar: ## the test package for Python, Node.js or Java alone; takes TARGETS, VERSION and DIST
	GO=$(GO) $(GO) run ./testkits/pack -kinds $@ -version "$(VERSION)" -out "$(DIST)" $(TARGETS)

test-packaging: ## the image, the compose file and the StatefulSet on a Docker engine, and the release files
	packaging/test/run

.PHONY: check-chart test-chart

check-chart: build ## the Helm chart's lint, its refusal of bad values, and the settings of its pods
	packaging/helm/test/install helm:kubernetes-helm
	PATH="$(CURDIR)/bin/tools:$$PATH" python3 -B packaging/helm/test/render.py bin/quire

test-chart: ## the Helm chart on the cluster of KUBECONFIG; takes SCENARIOS, IMAGE and PREVIOUS_IMAGE
	packaging/helm/test/run $(SCENARIOS)

test-testcontainers: ## Testcontainers' Kafka modules for Go, Java, Python and Node against the image
	packaging/test/testcontainers/run

fuzz: ## each fuzzer for a minute
	@for p in $$($(GO) list ./...); do for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
		$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-1m} -fuzzminimizetime 2s $$p || exit 1; done; done

bench: ## the benchmarks beside the code
	$(GO) test -run '^$$' -bench . -benchmem ./...

.PHONY: bench-kafka

bench-kafka: ## the tables of docs/performance.md; KAFKA_BIN is the bin directory of Apache Kafka
	@test -x "$(KAFKA_BIN)/kafka-server-start.sh" || { echo "No kafka-server-start.sh in '$(KAFKA_BIN)'. Set KAFKA_BIN to the bin directory of Apache Kafka 4.3.1."; exit 1; }
	KAFKA_BIN="$$(cd "$(KAFKA_BIN)" && pwd)" $(GO) test ./bench -v -run '^$$' -benchtime 3x -steady-time 20s -timeout 3h \
	  -bench 'JavaClients|ClusterFailover|Scale/partitions/./^10000$$|DevStart|SchemaRegistry|SchemaValidation|DataValidation|Mirror|DurableCost/steady/./keys=off|DurableBytes|JournalBytes|CommandStart'

.PHONY: testdata
testdata: ## write testdata/kafka again with Apache Kafka; takes NAMES and KAFKA_VERSION
	testdata/kafka/generate/run $(NAMES)

.PHONY: downloads
downloads: ## what the longer suites install, in turn because apt takes a lock
	clients/install
	clients/migration/jars 4.4.0
	python3 clients/kafkatests/install.py
	.ci/test-console browser
	packaging/test/install
