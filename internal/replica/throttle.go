package replica

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/metadata"
)

// A throttle limits the bytes per second of the throttled replicas on one side of replication (KIP-73).
// Replicas in the ISR count towards the rate, but are never held back.
type throttle struct {
	rule atomic.Pointer[throttleRule] // nil: no limit

	mu lock.Mutex
	// paidUntil is when the bytes so far are paid for. A size is known only after the read, so a
	// transfer is paid for afterwards.
	paidUntil time.Time
}

type throttleRule struct {
	bytesPerSecond float64
	replicas       map[TopicPartition]bool // partition -1 stands for all of a topic
}

func (m *Manager) configureThrottles(img *metadata.Image) {
	m.leaderThrottle.rule.Store(readThrottleRule(img, m.o.NodeID, "leader.replication.throttled.rate",
		"leader.replication.throttled.replicas"))
	m.followerThrottle.rule.Store(readThrottleRule(img, m.o.NodeID, "follower.replication.throttled.rate",
		"follower.replication.throttled.replicas"))
	var rule *throttleRule
	if moves := img.BalancerMoves(); len(moves) > 0 && m.o.BalancerRate != nil {
		rule = &throttleRule{bytesPerSecond: float64(m.o.BalancerRate(img)), replicas: map[TopicPartition]bool{}}
		for _, move := range moves {
			rule.replicas[TopicPartition{Topic: move.Topic.Name, Partition: move.Partition}] = true
		}
	}
	m.movesOut.configure(rule)
	m.movesIn.configure(rule)
}

// readThrottleRule reads dynamic settings, which the controller has validated.
func readThrottleRule(img *metadata.Image, brokerID int32, rateKey, replicasKey string) *throttleRule {
	self := strconv.Itoa(int(brokerID))
	text, ok := img.Config(metadata.BrokerResource, self, rateKey)
	if !ok {
		text, _ = img.Config(metadata.BrokerResource, "", rateKey)
	}
	rate, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	if err != nil {
		return nil
	}
	rule := &throttleRule{bytesPerSecond: max(rate, 1), replicas: map[TopicPartition]bool{}}
	for _, topic := range img.ConfigResources(metadata.TopicResource) {
		list, _ := img.Config(metadata.TopicResource, topic, replicasKey)
		for item := range strings.SplitSeq(list, ",") {
			partition, broker, _ := strings.Cut(strings.TrimSpace(item), ":")
			if n, err := strconv.ParseInt(partition, 10, 32); err == nil && broker == self {
				rule.replicas[TopicPartition{Topic: topic, Partition: int32(n)}] = true
			} else if partition == "*" {
				rule.replicas[TopicPartition{Topic: topic, Partition: -1}] = true
			}
		}
	}
	return rule
}

func (r *throttleRule) covers(tp TopicPartition) bool {
	return r != nil && (r.replicas[tp] || r.replicas[TopicPartition{Topic: tp.Topic, Partition: -1}])
}

// throttleWindow is the longest pause that past bytes can cause, as Kafka's 11 samples of one second.
const throttleWindow = 11 * time.Second

func (t *throttle) record(tp TopicPartition, bytes int64) { t.charge(tp, bytes, time.Second) }

// charge counts bytes towards the rate. Unused rate is carried over for at most the duration burst.
func (t *throttle) charge(tp TopicPartition, bytes int64, burst time.Duration) {
	rule := t.rule.Load()
	if bytes == 0 || !rule.covers(tp) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	owed := max(t.paidUntil.Sub(now), -burst).Seconds() + float64(bytes)/rule.bytesPerSecond
	t.paidUntil = now.Add(time.Duration(min(owed, throttleWindow.Seconds()) * float64(time.Second)))
}

// holds reports whether the replica on broker follower has to wait.
func (t *throttle) holds(p *Partition, follower int32) bool {
	if !t.rule.Load().covers(p.tp) || slices.Contains(p.Metadata().ISR, follower) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Now().Before(t.paidUntil)
}

// Throttled reports whether a throttle forbids sending records to a follower now.
func (p *Partition) Throttled(follower int32) bool {
	return p.m.leaderThrottle.holds(p, follower) || p.m.movesOut.holds(p, follower)
}

// SentToFollower counts bytes towards the throttles and ReplicatedBytes.
func (p *Partition) SentToFollower(follower int32, from Offset, bytes int64) {
	p.m.replicatedBytes.Add(bytes)
	p.m.leaderThrottle.record(p.tp, bytes)
	p.m.movesOut.record(p, follower, bytes, from, p.HighWatermark())
}

// Limits returns the replication limits in effect. A rate of 0 is no limit.
func (m *Manager) Limits() (fetchers int, leaderRate, followerRate float64) {
	rate := func(t *throttle) float64 { return cmp.Or(t.rule.Load(), &throttleRule{}).bytesPerSecond }
	return m.o.Fetch.Fetchers(m.image.Load()), rate(&m.leaderThrottle), rate(&m.followerThrottle)
}
