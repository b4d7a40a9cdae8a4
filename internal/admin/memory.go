package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
)

// seriesBytes is about what one series takes during a scrape.
const seriesBytes = 1 << 10

// reserving runs a handler once the node has the memory that size estimates.
func (a *Server) reserving(size func(*http.Request) int, handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		claim := a.node.Memory.Reports.Claim()
		defer claim.Release()
		if err := claim.GrowTo(r.Context(), min(int64(size(r)), a.node.Memory.ClaimMax())); err != nil {
			guard.NoteMemoryRefusal(r.Context(), a.node.Log, err)
			w.Header().Set("Retry-After", "1")
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		handle(w, r)
	}
}

// scrapeBytes estimates the series of topics, partitions and groups.
func (a *Server) scrapeBytes(*http.Request) int {
	img := a.node.Image()
	partitions, groups := min(img.PartitionCount(), a.detailedPartitions()), monitoredScope(a.node.Config(img)).topicsMax
	return (5*img.TopicCount() + 7*partitions + 3*groups) * seriesBytes
}

// peerLagBytes estimates the answers of the other brokers to a request for the lag of all groups.
func (a *Server) peerLagBytes(r *http.Request) int {
	if r.FormValue("group") != "" || len(a.peers.of(r)) == 0 {
		return 0
	}
	return lagsShownMax * lagRowBytes / 4
}

// writeLongJSON is writeJSON for an object whose first list is empty, and stands for rows. It encodes one row at a time.
func writeLongJSON[T any](w http.ResponseWriter, object any, rows []T) {
	w.Header().Set("Content-Type", "application/json")
	if err := encodeLongJSON(w, object, rows); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func encodeLongJSON[T any](w io.Writer, object any, rows []T) error {
	text, err := json.MarshalIndent(object, "", "  ")
	if err != nil {
		return err
	}
	at := bytes.Index(text, []byte("[]")) + 1
	before, after := string(text[:at]), string(text[at:])
	for i := range rows {
		row, err := json.MarshalIndent(&rows[i], "    ", "  ")
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "%s\n    %s", before, row); err != nil {
			return err
		}
		before = ","
	}
	if len(rows) > 0 {
		before = "\n  "
	}
	_, err = fmt.Fprintln(w, before+after)
	return err
}

// memoryMetrics exports the use of the memory budget.
type memoryMetrics struct{ budget *memory.Budget }

func (memoryMetrics) Describe(chan<- *prometheus.Desc) {}

func (m memoryMetrics) Collect(ch chan<- prometheus.Metric) {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	limit := desc("quire_memory_limit_bytes", "Memory limit from which the pools of the memory budget are derived.")
	capacity := desc("quire_memory_pool_capacity_bytes", "Share of the memory limit that a pool has without a loan.", "pool")
	used := desc("quire_memory_pool_used_bytes", "Memory in use of a pool, this scrape included. It can exceed the capacity.", "pool")
	waiting := desc("quire_memory_pool_waiting", "Requests that wait for a pool.", "pool")
	waits := desc("quire_memory_pool_waits_total", "Requests that had to wait for a pool.", "pool")
	refusals := desc("quire_memory_pool_refusals_total", "Requests that were too large for a pool, or did not get it in time.", "pool")

	ch <- constMetric(limit, prometheus.GaugeValue, float64(m.budget.Limit()))
	for _, pool := range m.budget.Pools() {
		s := pool.Stats()
		ch <- constMetric(capacity, prometheus.GaugeValue, float64(s.Capacity), s.Name)
		ch <- constMetric(used, prometheus.GaugeValue, float64(s.Used), s.Name)
		ch <- constMetric(waiting, prometheus.GaugeValue, float64(s.Waiting), s.Name)
		ch <- constMetric(waits, prometheus.CounterValue, float64(s.Waits), s.Name)
		ch <- constMetric(refusals, prometheus.CounterValue, float64(s.Refusals), s.Name)
	}
}
