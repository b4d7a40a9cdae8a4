# The suites of make test SUITE=name. docs/contributors/testing.md says what each needs.
suites = $(shell sed -n 's/^suite-\([a-z0-9-]*\):.* [#][#] .*/\1/p' .ci/suites.mk)
.PHONY: $(suites:%=suite-%) compile-race downloads

suite-%:
	@echo "There is no suite '$*'. These are the suites:" >&2
	@sed -n 's/^suite-\([a-z0-9-]*\):.* [#][#] \(.*\)/  \1: \2/p' .ci/suites.mk >&2
	@exit 2

# The first seed of the random tests, and their number. With 0, each suite has its own number.
FIRST ?= 0
SEEDS ?= 0
# TESTED names another binary than bin/quire.
tested = $(or $(TESTED),bin/quire)
build_tested = $(if $(TESTED),,build)

# Random tests

suite-seeds: ## the random tests with the seed counts of CI, and every seed that has ever failed; takes FIRST
	$(test_env) QUIRE_TEST_LONG=ci FIRST=$(FIRST) .ci/test-long $(test_flags) $(if $(TEST_EXEC),-exec $(TEST_EXEC))

suite-seeds-all: ## the same with their full seed counts
	$(test_env) QUIRE_TEST_LONG=1 FIRST=$(FIRST) .ci/test-long $(test_flags) -timeout 2h

suite-clocks: ## the cluster simulation with steps of each node's wall clock; takes FIRST and SEEDS
	QUIRE_TEST_LONG=ci $(go_test) -count=1 -timeout 0 -overlay "$$(GO=$(GO) .ci/clock-overlay)" ./internal/testing/simulation \
		-run 'Seeds|DamageHistories|LastingFaults|ClockRefusesWrites' -clock-steps -first $(FIRST) -seeds $(SEEDS)

suite-mutations: ## that the random tests notice the removal of each listed rule
	$(go_test) -count=1 -timeout 0 -v ./internal/testing/overlay -run TestMutations -mutations

suite-coverage: ## what 100 simulation seeds and 5,000 histories reach, and the largest functions that they never call
	GO=$(GO) python3 internal/testing/coverage.py

suite-fuzz: ## each fuzzer for a minute; takes FUZZTIME
	@for p in $$($(GO) list ./...); do for f in $$($(GO) test -list '^Fuzz' $$p | grep '^Fuzz'); do \
		$(GO) test -run '^$$' -fuzz "^$$f\$$" -fuzztime $${FUZZTIME:-1m} -fuzzminimizetime 2s $$p || exit 1; done; done

test_ordinary = $(go_test) -count=1 -timeout 0 -v ./internal/testing/ordinary -run TestSituations -first $(FIRST) -seeds $(SEEDS) \
	-tested '$(tested)' -control '$(CONTROL)' -situation '$(SITUATION)' -skips '$(SKIPS)' \
	$(if $(KNOWN),-known=$(KNOWN)) $(if $(JOBS),-jobs $(JOBS))

suite-ordinary: $(build_tested) ## real processes in situations where nothing is broken; see internal/testing/ordinary/README.md
	internal/testing/ordinary/install
	@$(test_ordinary)

suite-ordinary-all: $(build_tested) ## the same with all seeds
	internal/testing/ordinary/install
	@QUIRE_TEST_LONG=1 $(test_ordinary)

# The race detector

# It needs cgo. The programs that tests build do not. Some races need more threads than a small machine has cores.
race_env = $(test_env) CGO_ENABLED=1
go_test_race = $(race_env) GORACE=atexit_sleep_ms=50 $(GO) test $(test_flags) -race -exec 'env CGO_ENABLED=0 GOMAXPROCS=8 $(TEST_EXEC) $(1)'
release_locks = $(CURDIR)/.ci/release-locks
# The goroutines of these packages share memory. The tests of the first three run whole nodes, and so reach most other packages.
concurrent = ./internal/testing/simulation ./quiretest ./internal/node ./internal/replica/... ./internal/wire/... ./internal/base/... \
	./internal/storage ./internal/storage/logdir ./internal/storage/journal ./internal/coordinator ./internal/tiered \
	./internal/client ./internal/cluster/quorum ./internal/cluster/liveness ./internal/security/tlsio ./internal/mirror \
	./internal/coordinator/nodetest ./internal/tiered/nodetest ./internal/client/nodetest

suite-race: ## the short tests of the concurrent packages, under the race detector and with the locks of a release
	$(call go_test_race,$(release_locks)) -short $(concurrent)

suite-race-all: ## all tests under the race detector, but for the table of all commands
	@status=0; \
	$(call go_test_race,$(release_locks)) -timeout 2h $(concurrent) || status=1; \
	$(go_test_race) $$($(GO) list ./... | grep -vxF "$$($(GO) list $(concurrent) ./internal/testing/everycommand)") || status=1; \
	cd clients && $(go_test_race) ./... && exit $$status

# Clients and Apache Kafka

suite-clients: build ## clients of other languages, and Apache Kafka's own tools
	./clients/run
	PATH="$(CURDIR)/clients/.cache/venv/bin:$$PATH" $(go_test) -count=1 ./cmd/quire -run TestManual/first-steps.md -whole-pages

suite-uneven: build ## all clients, also old ones, replicas, a mirror and a backup on uneven data; takes FIRST and SEEDS
	clients/install
	clients/install-old
	OLD_CLIENTS=1 FIRST=$(FIRST) SEEDS=$(or $(filter-out 0,$(SEEDS)),30) clients/.cache/venv/bin/python clients/uneven.py

SEQUENCES ?= 300
suite-oracle: suite-wire-oracle ## wire-oracle, and the same operations on Quire's log and group coordinator and on Kafka's; takes SEQUENCES
	clients/install
	QUIRE_KAFKA_LIBS=$(CURDIR)/clients/.cache/java/libs $(go_test) -count=1 -timeout 60m ./internal/storage -run KafkaOracle -first $(FIRST) -seeds $(SEQUENCES)
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs \
		$(go_test) -count=1 -timeout 60m ./internal/coordinator/group -run KafkaOracle -first $(FIRST) -seeds $(SEQUENCES)
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs $(go_test) -count=1 ./cmd/quire -run ApplyGuideOnKafka

suite-wire-oracle: $(build_tested) ## the same random requests to a cluster of Quire and one of Kafka; takes FIRST, SEEDS and TESTED
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs QUIRE_TEST_LONG=ci $(go_test) -count=1 -timeout 60m -parallel 8 \
		./internal/testing/wireoracle -first $(FIRST) -seeds $(SEEDS) -tested '$(abspath $(tested))'

test_kafka = clients/kafkatests/run.py --quire '$(tested)' $(if $(JOBS),--jobs $(JOBS)) $(if $(findstring sandboxes,$(SKIPS)),--may-skip)

suite-kafka: $(build_tested) ## Apache Kafka's own tests of requests; takes RUN, TESTED and JOBS; see clients/kafkatests/README.md
	rm -rf bin/kafkatests
	$(test_kafka) $(foreach name,$(or $(value RUN),requests),'$(name)')

suite-kafka-all: $(build_tested) ## all of Apache Kafka's own tests
	rm -rf bin/kafkatests
	$(test_kafka) all

MODES ?= plain secure
KAFKA_VERSIONS ?= $(or $(KAFKA_VERSION),4.4.0 4.3.2 4.3.1)
suite-migration: build ## from Apache Kafka to Quire and back, under load; takes KAFKA_VERSION, and the MODES of clients/README.md
	for v in $(KAFKA_VERSIONS); do export KAFKA_VERSION=$$v; clients/migration/install && python3 clients/migration/run.py $(MODES) || exit; done

suite-definitions: ## the APIs, records, settings and feature levels that differ from Apache Kafka's; takes KAFKA_VERSION
	libs=$$(clients/migration/jars $(firstword $(KAFKA_VERSIONS))) && $(GO) -C clients build -o ../bin/compare ./compare && bin/compare "$$libs"

# Features with tools of their own

suite-console: build ## the web console: types, lint, and every view in Chromium with axe
	.ci/test-console

suite-json-schema: ## the checker of JSON records against the JSON Schema Test Suite
	suite=$$(.ci/json-schema-suite) && $(go_test) ./internal/serde/jsonschema -run OfficialSuite -suite "$$suite"

suite-testkits: build ## the test packages for Python, Node.js and Java: lint, types, and a fresh project that installs each
	GO=$(GO) testkits/test

suite-alerts: build ## the alert rules, with promtool and with a real Prometheus
	packaging/test/alerts/run

# Systems and packages

suite-cross-build: ## compile and link for Windows and macOS, and vet the tests for macOS
	$(test_env) GOOS=windows GOARCH=amd64 $(GO) build -o /dev/null ./cmd/quire
	$(test_env) GOOS=darwin GOARCH=arm64 $(GO) build -o /dev/null ./cmd/quire
	for module in . clients; do $(test_env) GOOS=darwin GOARCH=arm64 $(GO) -C $$module vet $(test_tags) ./... || exit; done

suite-windows: ## the test broker and the commands under Wine
	$(test_env) packaging/systems/test windows $(test_flags)

suite-arm64: ## the same and the storage tests under QEMU
	$(test_env) packaging/systems/test arm64 $(test_flags)

suite-dist: ## that two builds of make dist are identical, and that their files run outside the checkout; takes TARGETS
	GO=$(GO) packaging/systems/test-dist

suite-packaging: ## the image, the compose file and the StatefulSet on a Docker engine, and the release files
	packaging/test/run

suite-testcontainers: ## Testcontainers' Kafka modules for Go, Java, Python and Node against the image
	packaging/test/testcontainers/run

suite-chart: build ## the Helm chart's lint, its refusal of bad values, and the settings of its pods
	packaging/helm/test/install helm:kubernetes-helm
	PATH="$(CURDIR)/bin/tools:$$PATH" python3 -B packaging/helm/test/render.py bin/quire

suite-kubernetes: ## the Helm chart on the cluster of KUBECONFIG; takes SCENARIOS, IMAGE and PREVIOUS_IMAGE
	packaging/helm/test/run $(SCENARIOS)

# What .ci/run prepares while the Go tests run

compile-race:
	$(race_env) $(GO) list $(test_tags) -race -test -export $(concurrent) >/dev/null

# In turn, because apt takes a lock.
downloads:
	clients/install
	clients/migration/jars 4.4.0
	python3 clients/kafkatests/install.py
	.ci/test-console browser
	packaging/test/install
