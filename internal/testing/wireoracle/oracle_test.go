package wireoracle

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/seeds"
)

var (
	tested = flag.String("tested", "", "the absolute path of the Quire binary")
	trace  = flag.Bool("trace-requests", false, "log each compared request, and Kafka's response")
)

var plan = seeds.Plan{Default: 8, CI: 8, Long: 100, Failed: []uint64{9, 15, 28}}

// comparedAPIs must succeed in each version that Kafka has.
var comparedAPIs = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.DeleteRecords, kmsg.DescribeProducers,
	kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.OffsetFetch, kmsg.EndTxn,
	kmsg.DescribeTransactions, kmsg.ListTransactions, kmsg.ShareFetch, kmsg.ShareAcknowledge,
}

type apiVersion struct {
	key     kmsg.Key
	version int16
}

// A run is the two clusters, and what all histories have seen on them. The histories of a scenario run side by side.
type run struct {
	kafka, quire *cluster
	histories    atomic.Int64 // that have begun
	reported     sync.Map     // kinds of differences

	mu sync.Mutex // guards the fields below, and the tally of the running scenario
	counts
	played int
}

type counts struct {
	compared  int
	succeeded map[apiVersion]bool
	tolerated map[string]int // responses, by the name of the difference
}

func newCounts() counts { return counts{succeeded: map[apiVersion]bool{}, tolerated: map[string]int{}} }

func (c *counts) add(other counts) {
	c.compared += other.compared
	maps.Copy(c.succeeded, other.succeeded)
	for words, count := range other.tolerated {
		c.tolerated[words] += count
	}
}

func TestKafkaOracle(t *testing.T) {
	libs := os.Getenv("QUIRE_KAFKA_BROKER_LIBS")
	if libs == "" || *tested == "" {
		t.Skip("needs a JDK, Kafka's jars and -tested: run make test SUITE=oracle")
	}
	r := &run{kafka: startKafka(t, libs), quire: startQuire(t, *tested), counts: newCounts()}
	r.quire.awaitListeners()
	r.kafka.awaitListeners()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) { r.play(t, s) })
	}
	t.Run("repeated-marker", r.testRepeatedMarker)
	t.Logf("compared %d responses in %d histories", r.compared, r.played)
	complete := r.played == len(scenarios)*len(plan.List()) && len(plan.List()) >= int(plan.CI)
	if complete && !t.Failed() {
		r.checkVersions(t)
		r.checkTolerated(t)
	}
}

func (r *run) play(t *testing.T, s scenario) {
	newHistory(t, r, 0).setTransactionVersion(s.transactionVersion)
	tally := seeds.NewTally(t, s.floors)
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			h := r.playSeed(t, s, seed)
			if h == nil {
				return
			}
			maps.DeleteFunc(h.happened, func(situation string, _ bool) bool {
				_, intended := s.floors[situation]
				return !intended
			})
			r.mu.Lock()
			defer r.mu.Unlock()
			r.played++
			r.add(h.counts)
			tally.Add(h.happened)
		})
	}
}

// playSeed returns a history that has reached its end, or nil if it has failed before.
func (r *run) playSeed(t *testing.T, s scenario, seed uint64) (complete *history) {
	for attempt := 1; attempt <= 2 && complete == nil && !t.Failed(); attempt++ {
		t.Run(fmt.Sprint("attempt=", attempt), func(t *testing.T) {
			h := newHistory(t, r, seed)
			h.mayBeginAgain = attempt == 1
			s.play(h, seed)
			complete = h
		})
	}
	return complete
}

// checkVersions keeps I5.
func (r *run) checkVersions(t *testing.T) {
	h := newHistory(t, r, 0)
	for _, api := range h.apiVersions(h.kafka, 1).ApiKeys {
		key := kmsg.Key(api.ApiKey)
		if key == kmsg.Produce {
			api.MinVersion = 3 // Kafka announces the older ones, and refuses them
		}
		for version := api.MinVersion; version <= api.MaxVersion; version++ {
			if slices.Contains(comparedAPIs, key) && !r.succeeded[apiVersion{key, version}] {
				t.Errorf("COVERAGE: no %s v%d has succeeded", key.Name(), version)
			}
		}
	}
	t.Logf("%d versions of requests have succeeded", len(r.succeeded))
}

// checkTolerated is the ceiling of the tolerated differences.
func (r *run) checkTolerated(t *testing.T) {
	for words, count := range r.tolerated {
		t.Logf("tolerated in %d responses: %s", count, words)
		if words != noLeaderHint && count > r.compared/20 {
			t.Errorf("COVERAGE: more than 5%% of the responses are excused by %q", words)
		}
	}
}
