package admin

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// storeProbeTimeout is below statusTimeout, so that a status is complete in time even if the store hangs.
const storeProbeTimeout = 2500 * time.Millisecond

// storeFindings tests the remote store. That costs requests to the store, so /health does it, and /metrics does not.
func (sc *selfCheck) storeFindings(ctx context.Context) []Finding {
	if sc.tiered == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, storeProbeTimeout)
	defer cancel()
	if err := sc.tiered.Probe(ctx); err != nil {
		return []Finding{{
			Problem: true, Subject: "tiering", Kind: findings.RemoteStorage, Node: &sc.id,
			Text: fmt.Sprintf("the test of remote storage failed on broker %d: %v", sc.id, err),
			Fix:  findings.RemoteStorageFix(objectstore.Damaged(err)),
		}}
	}
	return nil
}

// tieredMetrics collects this broker's use of remote storage.
type tieredMetrics struct{ *Server }

// Describe sends no descriptors, which makes this an unchecked collector in Prometheus' terms.
func (tieredMetrics) Describe(chan<- *prometheus.Desc) {}

func (a tieredMetrics) Collect(ch chan<- prometheus.Metric) {
	if a.node.Tiered == nil {
		return
	}
	count := func(name string, v int64, help string) {
		ch <- constMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, float64(v))
	}
	s := a.node.Tiered.Stats()
	count("quire_remote_copy_bytes_total", s.CopiedBytes, "Bytes of segments uploaded to remote storage.")
	count("quire_remote_fetch_bytes_total", s.FetchedBytes, "Bytes of segments read from remote storage.")
	count("quire_remote_deleted_segments_total", s.DeletedSegments, "Segments deleted from remote storage.")
	count("quire_remote_errors_total", s.Failures, "Failed operations of tiered storage.")
	a.collectUnlessDiskHangs(ch, a.collectPartitions)
}

func (a tieredMetrics) collectPartitions(ch chan<- prometheus.Metric) {
	for _, p := range a.node.Replicas.Partitions() {
		if log := p.Log(); log != nil && p.CheckLeader(-1) == nil {
			if status := remotelog.Of(log).Status(); status != nil {
				collectTiers(ch, p.TopicPartition(), status)
			}
		}
	}
}

func collectTiers(ch chan<- prometheus.Metric, tp storage.TopicPartition, s *inspect.RemoteStatus) {
	show := func(name string, v int64, help string) {
		desc := prometheus.NewDesc(name, help, []string{"topic", "partition"}, nil)
		ch <- constMetric(desc, prometheus.GaugeValue, float64(v), tp.Topic, strconv.Itoa(int(tp.Partition)))
	}
	var failedAt int64
	if s.LastFailure != nil {
		failedAt = s.LastFailure.At / 1000
	}
	show("quire_remote_bytes", s.Bytes, "Bytes in remote storage. The leader reports it.")
	show("quire_remote_segments", int64(s.Segments), "Segments in remote storage.")
	show("quire_remote_local_start_offset", int64(s.LocalStart), "Records below this offset are only in remote storage.")
	show("quire_remote_copy_lag_bytes", s.LagBytes, "Bytes of closed segments that are not uploaded yet.")
	show("quire_remote_last_error_timestamp_seconds", failedAt, "When remote storage last failed for the partition, or 0.")
}
