package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// eventDeliveryLimit is the kind of event for records that a share group has archived because they reached its delivery limit.
const eventDeliveryLimit group.EventKind = "delivery limit"

// AddUndelivered records that records reached a share group's delivery limit.
func (e *GroupEvents) AddUndelivered(u sharefetch.Undelivered) {
	e.put(GroupEvent{
		Time: time.Now(), Group: u.Group, Kind: eventDeliveryLimit, Member: u.Member, Topic: u.Topic, Partition: &u.Partition,
		Position: &u.First, Count: int(u.Len()), Cause: fmt.Sprintf("archived after %d delivery attempts", u.DeliveryCount),
	})
}

// shareProgress returns the share partitions that have a start offset. complete is false if some could not be read, or exceed the limit.
func (lm *LagMeter) shareProgress(only string, limit int) (started []coordinator.ShareProgress, complete bool) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	all := lm.readShares(ctx, only, limit)
	complete = len(all) <= limit
	for _, s := range all {
		if s.Code != 0 {
			complete = false
		} else if s.StartOffset >= 0 {
			started = append(started, s)
		}
	}
	return started, complete
}

// subtractCompleted subtracts a share group's completed offsets from its lag. If some offsets have no record, it is not known
// whether those are among the completed ones, and the result is an upper bound.
func (l *GroupLag) subtractCompleted() {
	if l.Completed <= 0 {
		return
	}
	offsets := l.LogEnd - l.Committed
	l.Exact = l.Exact && l.Records == offsets
	l.Records = max(0, min(l.Records, offsets-l.Completed))
}

// shareMetrics collects what this broker delivers to share groups.
type shareMetrics struct{ server *Server }

// Describe sends no descriptors, which makes this an unchecked collector in Prometheus' terms.
func (shareMetrics) Describe(chan<- *prometheus.Desc) {}

func (m shareMetrics) Collect(ch chan<- prometheus.Metric) {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	show := func(name string, kind prometheus.ValueType, v int64, help string) {
		ch <- constMetric(prometheus.NewDesc(name, help, nil, nil), kind, float64(v))
	}
	s := m.server.node.ShareStats()
	show("quire_share_sessions", gauge, s.Sessions, "Open share sessions.")
	show("quire_share_partitions", gauge, s.Partitions, "Share partitions in memory.")
	show("quire_share_locked_records", gauge, s.Locked, "Records that share consumers hold.")
	show("quire_share_backoff_records", gauge, s.BackingOff, "Records that wait for their next delivery to a share consumer.")
	show("quire_share_acquired_records_total", counter, s.Acquired, "Delivery attempts to share consumers.")
	show("quire_share_expired_locks_total", counter, s.Expired, "Records whose acquisition lock expired.")
	show("quire_share_delivery_limit_records_total", counter, s.Undelivered, "Records archived because they reached the delivery limit.")
	acknowledged := prometheus.NewDesc("quire_share_acknowledged_records_total",
		"Records acknowledged by share consumers, by type.", []string{"type"}, nil)
	for kind, name := range []string{"gap", "accept", "release", "reject", "renew"} {
		ch <- constMetric(acknowledged, counter, float64(s.Acknowledged[kind]), name)
	}
	show("quire_share_dead_letters_waiting", gauge, s.Archiving, "Records whose dead letter is not written yet.")
	letters := prometheus.NewDesc("quire_share_dead_letters_total",
		"Dead letters by `group` and `outcome`: written, without_copy (written without the key and value that the group asks for) "+
			"or dropped.", []string{"group", "outcome"}, nil)
	writes := prometheus.NewDesc("quire_share_dead_letter_writes_total",
		"Attempts to write a batch of dead letters, by `group` and `result`: ok or failed.", []string{"group", "result"}, nil)
	for _, g := range m.server.node.DeadLetters() {
		ch <- constMetric(letters, counter, float64(g.Written), g.Group, "written")
		ch <- constMetric(letters, counter, float64(g.WithoutCopy.Records), g.Group, "without_copy")
		ch <- constMetric(letters, counter, float64(g.Dropped.Records), g.Group, "dropped")
		ch <- constMetric(writes, counter, float64(g.Writes), g.Group, "ok")
		ch <- constMetric(writes, counter, float64(g.FailedWrites), g.Group, "failed")
	}
}
