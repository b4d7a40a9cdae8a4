package rest

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A ledLog is a partition that this broker leads.
type ledLog struct {
	*storage.Log
	bounds storage.Bounds
}

func (c *call) ledLog(t *metadata.Topic, n int32) (ledLog, bool) {
	r := c.node.Replicas.Partition(t.Name, n)
	if r == nil || r.TopicID() != t.ID {
		return ledLog{}, false
	}
	bounds, err := r.Bounds()
	l := ledLog{r.Log(), bounds}
	return l, err == nil && l.Log != nil
}

func (c *call) led(t *metadata.Topic) iter.Seq2[int32, ledLog] {
	return func(yield func(int32, ledLog) bool) {
		for n, p := range t.Partitions {
			if p.Leader != c.node.ID {
				continue
			}
			if l, ok := c.ledLog(t, int32(n)); ok && !yield(int32(n), l) {
				return
			}
		}
	}
}

type topicSize struct {
	Name    string `json:"name"`
	Offsets int64  `json:"offsets"` // -1: a partition was not measured
	Bytes   int64  `json:"bytes"`   // -1: the same, or the caller may not describe log directories
	// Transactional means that some offsets are known to be markers.
	Transactional bool `json:"transactional,omitempty"`
	// Sparse means that there may be fewer records than offsets, for that or any other reason.
	Sparse bool `json:"sparse,omitempty"`
}

var unknownSize = topicSize{Offsets: -1, Bytes: -1}

// add sums the shares of brokers. The sum is unknown if any share is.
func (s topicSize) add(share topicSize) topicSize {
	if s.Offsets < 0 || share.Offsets < 0 {
		return topicSize{Name: s.Name, Offsets: -1, Bytes: -1}
	}
	return topicSize{
		s.Name, s.Offsets + share.Offsets, s.Bytes + share.Bytes,
		s.Transactional || share.Transactional, s.Sparse || share.Sparse || share.Transactional,
	}
}

// removers names what may have taken records from the middle of a log.
func (l ledLog) removers() (names []string) {
	if l.Config().Compact || l.CleanedTo() > l.bounds.Start {
		names = append(names, "compaction")
	}
	if storage.WasFiltered(l.Log) {
		names = append(names, "an erasure")
	}
	return names
}

type topicSummary struct {
	topicSize
	health.Counts
	Partitions        int    `json:"partitions"`
	ReplicationFactor int    `json:"replicationFactor"`
	CleanupPolicy     string `json:"cleanupPolicy,omitempty"`
	RetentionMs       *int64 `json:"retentionMs,omitempty"`
	// Mirror is nil unless a mirror keeps the topic read-only.
	Mirror *topicMirror `json:"mirror,omitempty"`
}

type topicMirror struct {
	State   private.MirrorState `json:"state"`
	Cluster string              `json:"cluster"`
	Finding string              `json:"finding,omitempty"`
	Fix     string              `json:"fix,omitempty"`
	Stopped bool                `json:"stopped,omitempty"`
}

// summarizer returns a function that completes a topic's row. It resolves the broker's defaults once.
func (c *call) summarizer() func(topicSize) topicSummary {
	layers := c.node.Config(c.img)
	resolver := func(key string) func(topic string) config.Value {
		o, _ := config.Lookup(config.Topic(), key)
		inherited := config.TopicValue(o, nil, layers)
		return func(topic string) config.Value {
			if text, ok := c.img.Config(metadata.TopicResource, topic, key); ok {
				return config.TopicValue(o, map[string]string{key: text}, layers)
			}
			return inherited
		}
	}
	policy, retention, sizes := resolver("cleanup.policy"), resolver("retention.ms"), c.seesCluster()
	return func(size topicSize) topicSummary {
		t := c.img.Topic(size.Name)
		s := topicSummary{topicSize: size, Partitions: len(t.Partitions), ReplicationFactor: len(t.Partitions[0].Replicas)}
		if c.view().Count(&s.Counts, t); !sizes {
			s.Bytes = -1
		}
		if c.session.Has(acl.DescribeConfigs, acl.Topic, t.Name) {
			s.CleanupPolicy, s.RetentionMs = policy(t.Name).Text, new(retention(t.Name).Int64())
		}
		if m := c.img.Mirror(t); m.State.ReadOnly() && t.Name != metadata.MirrorTopic {
			s.Mirror = &topicMirror{m.State, m.Cluster, m.Finding, m.Fix, m.Stopped}
		}
		return s
	}
}

type topicList struct {
	Gaps
	Total  int            `json:"total"`
	Topics []topicSummary `json:"topics"`
}

func hiddenByDefault(topic string) bool {
	return strings.HasPrefix(topic, "__") || topic == metadata.SchemasTopic
}

func listTopics(c *call) (any, error) {
	matches, internal, by := c.searched(), c.choice("internal", "true", "false") == "true", c.choice("sort", "name", "bytes", "offsets", "partitions", "replicationFactor", "retentionMs", "cleanupPolicy", "health")
	var topics []*metadata.Topic
	for t := range c.img.Topics() {
		if matches(t.Name) && (internal || !hiddenByDefault(t.Name)) && c.seesTopic(t.Name) {
			topics = append(topics, t)
		}
	}
	share := func() ([]topicSize, error) { return c.topicSizes(topics), nil }
	return gather(c, nil, share, func(shares []topicSize, gaps Gaps) (any, error) {
		sums := make(map[string]topicSize, len(topics))
		for _, s := range shares {
			sums[s.Name] = sums[s.Name].add(s)
		}
		unmeasured := func(p *metadata.Partition) bool { return p.Leader < 0 || slices.Contains(gaps.brokers, p.Leader) }
		all, summarize := make([]topicSummary, len(topics)), c.summarizer()
		for i, t := range topics {
			size := topicSize{Name: t.Name}.add(sums[t.Name])
			if slices.ContainsFunc(t.Partitions, unmeasured) {
				size = size.add(unknownSize)
			}
			all[i] = summarize(size)
		}
		order(c, all, func(a, b topicSummary) int { return compareTopics(by, &a, &b) })
		list := topicList{gaps, len(topics), page(c, all)}
		return list, c.invalid
	})
}

// compareTopics puts the largest number, or the worst health, first.
func compareTopics(by string, a, b *topicSummary) int {
	switch by {
	case "bytes":
		return cmp.Compare(b.Bytes, a.Bytes)
	case "offsets":
		return cmp.Compare(b.Offsets, a.Offsets)
	case "partitions":
		return cmp.Compare(b.Partitions, a.Partitions)
	case "replicationFactor":
		return cmp.Compare(b.ReplicationFactor, a.ReplicationFactor)
	case "retentionMs":
		return cmp.Compare(b.retention(), a.retention())
	case "cleanupPolicy":
		return cmp.Compare(a.CleanupPolicy, b.CleanupPolicy)
	case "health":
		return cmp.Or(cmp.Compare(b.Offline, a.Offline), cmp.Compare(b.RefusingWrites, a.RefusingWrites),
			cmp.Compare(b.UnderReplicated, a.UnderReplicated))
	}
	return cmp.Compare(a.Name, b.Name)
}

// retention is -1 where none applies.
func (s *topicSummary) retention() int64 {
	switch {
	case !strings.Contains(s.CleanupPolicy, "delete"):
		return -1
	case *s.RetentionMs < 0:
		return math.MaxInt64
	}
	return *s.RetentionMs
}

func (c *call) topicSizes(topics []*metadata.Topic) (all []topicSize) {
	withBytes := c.seesCluster()
	for _, t := range topics {
		s := topicSize{Name: t.Name}
		for n, p := range t.Partitions {
			if p.Leader != c.node.ID {
				continue
			}
			size := unknownSize
			if l, ok := c.ledLog(t, int32(n)); ok {
				size = topicSize{Offsets: int64(l.bounds.HighWatermark - l.bounds.Start), Transactional: l.HasMarkers()}
				if size.Sparse = l.removers() != nil; withBytes {
					size.Bytes = l.Size()
				}
			}
			s = s.add(size)
		}
		if s.Offsets != 0 || s.Bytes != 0 {
			all = append(all, s)
		}
	}
	return all
}

// A partitionRow has -1 for what is unknown.
type partitionRow struct {
	Partition     int32          `json:"partition"`
	Leader        int32          `json:"leader"`
	Replicas      []int32        `json:"replicas"`
	ISR           []int32        `json:"isr"`
	LogStart      storage.Offset `json:"logStartOffset"`
	HighWatermark storage.Offset `json:"highWatermark"`
	Bytes         int64          `json:"bytes"`
	RemoteBytes   int64          `json:"remoteBytes,omitempty"`
	// Silent are the replicas whose brokers do not answer, although the metadata may list them in the ISR.
	Silent        []int32 `json:"silent,omitempty"`
	Transactional bool    `json:"transactional,omitempty"`
	Sparse        bool    `json:"sparse,omitempty"`
}

type topicDetail struct {
	Gaps
	topicSummary
	ID       string         `json:"id"`
	Internal bool           `json:"internal"`
	Rows     []partitionRow `json:"partitionList"`
	Allowed  []string       `json:"allowed"`
	// WantedFactor is the replication factor that the topic is being changed to.
	WantedFactor int `json:"wantedReplicationFactor,omitempty"`
}

func describeTopic(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	rows := make([]partitionRow, len(t.Partitions))
	for n, p := range t.Partitions {
		rows[n] = partitionRow{int32(n), p.Leader, p.Replicas, append([]int32{}, p.ISR...), -1, -1, -1, 0, nil, false, false}
	}
	share := func() (led []partitionRow, _ error) {
		withBytes := c.seesCluster()
		for n, l := range c.led(t) {
			row := rows[n]
			row.Transactional, row.Sparse = l.HasMarkers(), l.removers() != nil
			if row.LogStart, row.HighWatermark = l.bounds.Start, l.bounds.HighWatermark; withBytes {
				row.Bytes = l.Size()
				if remote := remotelog.Of(l.Log).Status(); remote != nil {
					row.RemoteBytes = remote.Bytes
				}
			}
			led = append(led, row)
		}
		return led, nil
	}
	return gather(c, t, share, func(led []partitionRow, gaps Gaps) (any, error) {
		size := topicSize{Name: t.Name}
		for _, row := range led {
			if int(row.Partition) < len(rows) {
				rows[row.Partition] = row
			}
		}
		for i, row := range rows {
			rows[i].Silent = slices.DeleteFunc(slices.Clone(row.Replicas), func(id int32) bool { return !c.view().Silent(id) })
			if row.HighWatermark < 0 {
				size = size.add(unknownSize)
			} else {
				offsets := int64(row.HighWatermark - row.LogStart)
				size = size.add(topicSize{Offsets: offsets, Bytes: row.Bytes, Transactional: row.Transactional, Sparse: row.Sparse})
			}
		}
		internal := admin.IsInternal(t.Name) || t.Name == metadata.MirrorTopic || c.img.HoldsSchemas(t.Name)
		return topicDetail{
			gaps, c.summarizer()(size), t.ID.String(), internal, rows, c.allowed(acl.Topic, t.Name), c.img.Operations().Factor(t.Name),
		}, nil
	})
}

type partitionOffsets struct {
	Partition int32 `json:"partition"`
	Earliest  int64 `json:"earliest"`
	Latest    int64 `json:"latest"`
	AtTime    int64 `json:"atTime"` // Latest if no record is that recent
}

type offsetList struct {
	Gaps
	Partitions []partitionOffsets `json:"partitions"`
}

// A foundOffset is the result of a lookup by time.
type foundOffset struct {
	offset storage.Offset // the high watermark if no record is that recent
	err    error
}

// offsetsAt looks up a time in each log.
func (c *call) offsetsAt(logs map[int32]ledLog, ms int64) map[int32]*foundOffset {
	all := map[int32]*foundOffset{}
	var lookups []func()
	var batchBytesMax int32
	for n, l := range logs {
		result := &foundOffset{offset: l.bounds.HighWatermark}
		all[n] = result
		batchBytesMax = max(batchBytesMax, l.Config().MaxMessageBytes)
		lookups = append(lookups, func() {
			var found storage.TimestampOffset
			if found, result.err = l.OffsetForTime(ms); found.Offset >= 0 {
				result.offset = min(result.offset, found.Offset)
			}
		})
	}
	c.node.RemoteLookups(lookups, batchBytesMax)
	return all
}

func listOffsets(c *call) (any, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	ms := c.number("timestamp", -1, 0, math.MaxInt64)
	share := func() (all []partitionOffsets, err error) {
		logs := maps.Collect(c.led(t))
		var atTime map[int32]*foundOffset
		if ms >= 0 {
			atTime = c.offsetsAt(logs, ms)
		}
		for n, l := range logs {
			at := l.bounds.HighWatermark
			if found := atTime[n]; found != nil {
				if at, err = found.offset, found.err; err != nil {
					return nil, err
				}
			}
			all = append(all, partitionOffsets{n, int64(l.bounds.Start), int64(l.bounds.HighWatermark), int64(at)})
		}
		return all, nil
	}
	return gather(c, t, share, func(all []partitionOffsets, gaps Gaps) (any, error) {
		slices.SortFunc(all, func(a, b partitionOffsets) int { return cmp.Compare(a.Partition, b.Partition) })
		return offsetList{gaps, all}, nil
	})
}
