# build, run, quick and test need only Go. The suites of make test SUITE=name are in .ci/suites.mk.
GO ?= go
# The program and the tests compile with the flags of a release, and so share compiled packages. The compiler collects less garbage.
compiler_flags = '-toolexec=env GOGC=600' $$("$(CURDIR)/packaging/build" --flags) $$($(GO) env GOFLAGS)
test_env = CGO_ENABLED=0 GOFLAGS="-buildvcs=false $(compiler_flags)" GO=$(GO)
# At their default sizes, the tests take longer to compile than to run. So they do without inlining, but for the code that runs most.
inlined = klauspost pierrec quire-log/quire/internal/base quire-log/quire/internal/record
less_inlining = '-gcflags=github.com/...=-dwarf=false -l' $(inlined:%=-gcflags=github.com/%/...=-dwarf=false)
ifeq ($(QUIRE_TEST_LONG)$(SUITE),)
quick test: compiler_flags += $(less_inlining)
quick test: export QUIRE_TEST_INLINING = $(if $(less_inlining),off)
endif
# The tag synctests is franz-go's. With it, a wait for one of its mutexes does not stop the simulated clock.
test_tags = -tags invariants,synctests
test_flags = $(test_tags) -vet=off -timeout 30m
# TEST_EXEC, if set, starts each test binary. CI measures their CPU time with it.
go_test = $(test_env) $(GO) test $(test_flags) $(if $(TEST_EXEC),-exec $(TEST_EXEC))
# The seed of the property tests; 0 draws a new one.
export RAPID_SEED ?= 1

.PHONY: build run dist wheel npm jar
build: ## bin/quire
	@CGO_ENABLED=0 GOFLAGS="$(compiler_flags)" GO=$(GO) .ci/compile -ldflags=-w -o bin/quire ./cmd/quire

run: build ## build, and start a node on ./data
	@./bin/quire serve

dist: ## release archives, deb and rpm packages, test packages and checksums; takes TARGETS, VERSION and DIST
	GO=$(GO) packaging/dist

wheel npm jar: ## the test package for Python, Node.js or Java alone; takes TARGETS, VERSION and DIST
	GO=$(GO) $(GO) run ./testkits/pack -kinds $@ -version "$(VERSION)" -out "$(DIST)" $(TARGETS)

include .ci/suites.mk

.PHONY: quick test test-long
quick: ## after each change: gofmt, vet, the layers, and the short tests of the changed packages and their importers; takes BASE
	@$(test_env) .ci/quick $(test_flags)

ifdef SUITE
test: $(SUITE:%=suite-%)
else ifdef PACKAGES
test:
	@$(go_test) -run '$(value RUN)' $(PACKAGES)
else
test: ## before a pull request: the Go tests; takes PACKAGES and RUN, or SUITE, or QUIRE_TEST_LONG=ci for the costliest ones too
	@$(test_env) .ci/test $(test_flags)
endif

long_suites = seeds-all race-all ordinary-all uneven kafka-all mutations cross-build windows arm64
test-long: $(long_suites:%=suite-%) ## before a release: what takes too long for each push

.PHONY: check lint vulncheck
check: ## gofmt, vet, staticcheck and the rules for new lines; takes PACKAGES
	@$(test_env) .ci/check $(PACKAGES)

lint: ## shell, Python and JavaScript files, the workflows, and whether the notices are current
	.ci/lint

vulncheck: ## look for known vulnerabilities in the code that the binary calls; needs the internet, or VULNDB
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 $(if $(VULNDB),-db $(VULNDB)) ./...

.PHONY: docs notices pictures testdata
docs: ## regenerate the reference pages
	$(GO) test ./internal/api ./internal/config ./internal/security/routeacl ./cmd/quire -run ReferencePage -update

notices: ## regenerate THIRD_PARTY_NOTICES.txt
	text=$$(GO=$(GO) packaging/notices) && printf '%s\n' "$$text" >THIRD_PARTY_NOTICES.txt

pictures: build ## take the manual's pictures of the web console again
	.ci/test-console pictures

testdata: ## write testdata/kafka again with Apache Kafka; takes NAMES and KAFKA_VERSION
	testdata/kafka/generate/run $(NAMES)

.PHONY: bench bench-kafka
bench: ## the benchmarks beside the code
	$(GO) test -run '^$$' -bench . -benchmem ./...

bench-kafka: ## the tables of docs/performance.md; KAFKA_BIN is the bin directory of Apache Kafka
	@test -x "$(KAFKA_BIN)/kafka-server-start.sh" || { echo "No kafka-server-start.sh in '$(KAFKA_BIN)'. Set KAFKA_BIN to the bin directory of Apache Kafka 4.3.1."; exit 1; }
	KAFKA_BIN="$$(cd "$(KAFKA_BIN)" && pwd)" $(GO) test ./bench -v -run '^$$' -benchtime 3x -steady-time 20s -timeout 3h \
	  -bench 'JavaClients|ClusterFailover|Scale/partitions/./^10000$$|DevStart|SchemaRegistry|SchemaValidation|DataValidation|Mirror|DurableCost/steady/./keys=off|DurableBytes|JournalBytes|CommandStart'
