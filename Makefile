# Only test-clients, test-console, test-testkits, test-packaging, dist, jar and lint need more than Go.
GO ?= go
# `make test RACE=-race` adds the race detector, which needs a C compiler.
RACE ?=
# It needs cgo. The programs that tests build do not, and keep the caller's setting.
go_test_race = CGO_ENABLED=1 $(GO) test $(RACE) -exec 'env CGO_ENABLED=$(CGO_ENABLED)'
# The checks take the flags of the tests, and so share their compiled packages.
as_tested = $(if $(RACE),CGO_ENABLED=1) GOFLAGS="$$($(GO) env GOFLAGS) $(RACE) -tags=invariants"
# These packages have files that the tag leaves out.
untagged = ./internal/base/invariants ./internal/base/lock
# These packages run a node's goroutines.
concurrent = ./internal/testing/simulation ./internal/node/... ./internal/replica/... ./internal/storage ./internal/storage/logdir \
	./internal/coordinator ./internal/tiered ./internal/wire/... ./quiretest
# go test starts packages in the order of its arguments. If these came last, a core would idle while they end.
longest = ./internal/testing/simulation ./cmd/quire
# The seed of the property tests; 0 draws a new one.
export RAPID_SEED ?= 1

.PHONY: build run test test-long test-clients test-console check lint docs fuzz bench

build: ## bin/quire
	$(GO) build -o bin/quire ./cmd/quire

run: ## build, and start a node on ./data
	@$(GO) build -o bin/quire ./cmd/quire
	@./bin/quire serve

test: check ## the Go tests
	GORACE=atexit_sleep_ms=50 $(if $(RACE),$(go_test_race),$(GO) test) -tags invariants -vet=off -timeout 30m $(longest) ./...
	cd clients && GORACE=atexit_sleep_ms=50 $(if $(RACE),$(go_test_race),$(GO) test) -tags invariants -vet=off -timeout 30m ./...

# The simulated locks order readers for the detector, which hides a write under a read lock. The packages are those of `make test RACE=-race`.
.PHONY: test-race
test-race: ## the race detector on the locks of a release
	QUIRE_INVARIANTS=off GORACE=atexit_sleep_ms=50 $(go_test_race) -race -tags invariants -vet=off -count=1 -timeout 30m $(concurrent)

test-long: ## the randomized tests with their full seed counts
	GO=$(GO) .ci/test-long

lint: ## shell, Python and JavaScript files, the workflows, and whether the notices are current
	.ci/lint

.PHONY: notices vulncheck
notices: ## regenerate THIRD_PARTY_NOTICES.txt
	text=$$(GO=$(GO) packaging/notices) && printf '%s\n' "$$text" >THIRD_PARTY_NOTICES.txt

vulncheck: ## look for known vulnerabilities in the code that the binary calls; needs the internet, or VULNDB
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.10.0 $(if $(VULNDB),-db $(VULNDB)) ./...

docs: ## regenerate the reference pages
	$(GO) test ./internal/api ./internal/config ./internal/security/routeacl ./cmd/quire -run ReferencePage -update

golangci_version = v2.15.0
golangci = bin/tools/golangci-lint-$(golangci_version)
$(golangci):
	GOBIN=$(CURDIR)/bin/tools $(GO) install github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$(golangci_version)
	mv bin/tools/golangci-lint $@

check: $(golangci) ## formatting, vet, staticcheck, the rules for new lines, layers
	@test -z "$$(gofmt -l .)" || { gofmt -l .; echo "gofmt -w would change these"; exit 1; }
	GOGC=300 $(as_tested) $(GO) vet ./...
	cd clients && GOGC=300 $(as_tested) $(GO) vet ./...
	tool=$$($(GO) tool -n staticcheck) && for module in . clients; do (cd $$module && GOGC=300 $(as_tested) "$$tool" ./...) || exit; done
	@if git cat-file -e 09efb888 2>/dev/null; then \
		for module in . clients; do (set -x; cd $$module && $(as_tested) $(CURDIR)/$(golangci) run) || exit; done; \
	else echo "golangci-lint is skipped: this checkout lacks the history that tells which lines are new"; fi
	$(GO) vet $(untagged) && $(GO) tool staticcheck $(untagged)
	$(as_tested) $(GO) test -vet=off ./internal/testing/layers

test-clients: build ## clients of other languages, and Apache Kafka's own tools, against this build
	./clients/run

.PHONY: test-mutations
test-mutations: ## check that the random tests notice the removal of each listed rule
	$(GO) test -count=1 -timeout 0 -v ./internal/testing/overlay -run TestMutations -mutations

.PHONY: coverage-random
coverage-random: ## what 100 simulation seeds and 5,000 histories reach, and the largest functions that they never call
	GO=$(GO) python3 internal/testing/coverage.py

.PHONY: test-clocks
FIRST ?= 0
SEEDS ?= 20
test-clocks: ## the cluster simulation with steps of each node's wall clock; takes FIRST and SEEDS
	$(GO) test -count=1 -timeout 0 ./internal/testing/overlay -run TestClockSteps -clock-first $(FIRST) -clock-seeds $(SEEDS)

# The tag synctests is franz-go's. With it, a wait for one of its mutexes does not stop the simulated clock.
.PHONY: test-commands
test-commands: ## every command beside a frozen node and a hung disk
	$(GO) test -tags invariants,synctests -vet=off -count=1 -timeout 20m ./internal/testing/everycommand

.PHONY: test-oracle
SEQUENCES ?= 300
test-oracle: ## the same random operations on Quire's log and group coordinator and on Kafka's; takes SEQUENCES
	clients/install
	QUIRE_KAFKA_LIBS=$(CURDIR)/clients/.cache/java/libs $(GO) test -tags invariants -count=1 -timeout 60m ./internal/storage -run KafkaOracle -oracle-sequences $(SEQUENCES)
	libs=$$(clients/migration/jars 4.4.0) && QUIRE_KAFKA_BROKER_LIBS=$$libs \
		$(GO) test -tags invariants -count=1 -timeout 60m ./internal/coordinator/group -run KafkaOracle -oracle-sequences $(SEQUENCES)

test-console: build ## the web console: types, lint, and every view in Chromium with axe
	.ci/test-console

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
KAFKA_VERSIONS ?= $(or $(KAFKA_VERSION),4.4.0 4.3.1)
test-migration: build ## from Apache Kafka to Quire and back, under load; takes KAFKA_VERSION, and the MODES of clients/README.md
	for v in $(KAFKA_VERSIONS); do export KAFKA_VERSION=$$v; clients/migration/install && python3 clients/migration/run.py $(MODES) || exit; done

compare-kafka: ## list the APIs, records, settings and feature levels that differ from Apache Kafka's; takes KAFKA_VERSION
	libs=$$(clients/migration/jars $(firstword $(KAFKA_VERSIONS))) && $(GO) -C clients build -o ../bin/compare ./compare && bin/compare "$$libs"

.PHONY: dist test-packaging test-testcontainers

dist: ## release archives, deb and rpm packages, test packages and checksums; takes TARGETS, VERSION and DIST
	GO=$(GO) packaging/dist

.PHONY: wheel npm jar
wheel npm jar: ## the test package for Python, Node.js or Java alone; takes TARGETS, VERSION and DIST
	GO=$(GO) $(GO) run ./testkits/pack -kinds $@ -version "$(VERSION)" -out "$(DIST)" $(TARGETS)

test-packaging: ## the image, the compose file and the StatefulSet on a Docker engine, and the release files
	packaging/test/run

.PHONY: check-chart test-chart

check-chart: build ## the Helm chart's lint, its refusal of bad values, and the settings of its pods
	packaging/helm/test/install helm:kubernetes-helm
	PATH="$(CURDIR)/bin/tools:$$PATH" python3 -B packaging/helm/test/render.py bin/quire

test-chart: ## the Helm chart on a real API server, with its pods in Docker; takes SCENARIOS
	GO=$(GO) packaging/helm/test/run $(SCENARIOS)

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
	KAFKA_BIN="$$(cd "$(KAFKA_BIN)" && pwd)" $(GO) test ./bench -run '^$$' -benchtime 3x -timeout 3h \
	  -bench 'JavaClients|ClusterFailover|Scale/partitions/./^10000$$|DevStart|SchemaRegistry'

.PHONY: testdata
testdata: ## write testdata/kafka again with Apache Kafka; takes NAMES and KAFKA_VERSION
	testdata/kafka/generate/run $(NAMES)
