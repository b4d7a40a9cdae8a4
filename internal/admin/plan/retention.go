package plan

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
)

const (
	policyKey, ageKey, sizeKey, lagKey = "cleanup.policy", "retention.ms", "retention.bytes", "min.compaction.lag.ms"
	tieredKey, dropTierKey             = "remote.storage.enable", "remote.log.delete.on.disable"
)

// retentionKeys are the topic configs for which manage.CanDelete can be true.
var retentionKeys = []string{
	policyKey, ageKey, sizeKey, lagKey, tieredKey, dropTierKey,
	"retention.exact", "retention.hold.groups", "retention.hold.max.ms", "retention.hold.max.bytes",
}

// A retention has the values of a topic's retentionKeys. One is nil if it has none, or if the default that follows is not known.
type retention struct {
	before, after map[string]*string
	// differs has the keys whose value changes, or may.
	differs map[string]bool
	// inherited has the keys that the topic will inherit, and whose defaults change.
	inherited []string
}

func (p *planner) retentionOf(ctx context.Context, t topic, changes declared.Configs) (r retention, err error) {
	r.before, r.after = map[string]*string{}, map[string]*string{}
	own := t.configs.own()
	for _, key := range retentionKeys {
		value, isChanged := changes[key]
		r.before[key], r.after[key] = t.configs.effective(key), value
		if !isChanged {
			r.after[key] = r.before[key]
		}
		staysOwn := value != nil || (!isChanged && own[key] != nil)
		if staysOwn || (!isChanged && len(p.work.settings) == 0) {
			continue
		}
		d, err := p.defaults(ctx)
		if err != nil {
			return r, err
		} else if d == nil {
			continue
		}
		was, will := inherited(declared.TopicKind, key, d.before), inherited(declared.TopicKind, key, d.after)
		if !isSame(was, will) {
			r.inherited = append(r.inherited, key)
		}
		if isChanged || !isSame(was, will) {
			r.after[key] = will
		}
	}
	r.differs = map[string]bool{}
	for _, key := range retentionKeys {
		_, isChanged := changes[key]
		r.differs[key] = !isSame(r.before[key], r.after[key]) || (isChanged && t.configs.err != nil)
	}
	return r, nil
}

// has reports whether the topic's policy will, or may, include one.
func (r retention) has(policy string) bool {
	return r.after[policyKey] == nil || slices.Contains(config.SplitList(*r.after[policyKey]), policy)
}

// risks returns the keys whose change can delete records.
func (r retention) risks() (keys []string) {
	for _, key := range retentionKeys {
		var old *manage.Setting
		if r.before[key] != nil {
			old = &manage.Setting{Value: *r.before[key], Own: true}
		}
		hasNoEffect := (strings.HasPrefix(key, "retention.") && !r.has("delete")) || (key == lagKey && !r.has("compact"))
		if r.differs[key] && !hasNoEffect && manage.CanDelete(key, old, r.after[key]) {
			keys = append(keys, key)
		}
	}
	return keys
}

// settingsCanDelete reports whether the changes of the cluster's settings can delete records of a topic with any policy.
func (p *planner) settingsCanDelete(ctx context.Context) bool {
	if len(p.work.settings) == 0 {
		return false
	}
	d, err := p.defaults(ctx)
	if err != nil || d == nil { // comparing the topics reports the error
		return true
	}
	return slices.ContainsFunc(retentionKeys, func(key string) bool {
		was, will := inherited(declared.TopicKind, key, d.before), inherited(declared.TopicKind, key, d.after)
		return was != nil && !isSame(was, will) && manage.CanDelete(key, &manage.Setting{Value: *was, Own: true}, will)
	})
}

func (p *planner) noteHiddenLoss() {
	if c := p.changed[theCluster]; len(c.Deletions) == 0 {
		c.Deletions = []Deletion{{}}
	}
}

// A loss is a Deletion that is not counted yet.
type loss struct {
	topic  topic
	change *Change
	which  []string
	// It is of all records, or else of those beyond an age in milliseconds or beyond a size.
	all       bool
	age, size *int64
}

// loss returns nil if the change deletes nothing.
func (r retention) loss(t topic, c *Change) *loss {
	risks, l := r.risks(), &loss{topic: t, change: c}
	isRisk := func(keys ...string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(risks, key) })
	}
	gains := func(policy string) bool {
		return isRisk(policyKey) && r.has(policy) && (r.before[policyKey] == nil || !strings.Contains(*r.before[policyKey], policy))
	}
	// limit adds the records beyond the limit that a key will have.
	limit := func(key, which string) *int64 {
		if r.after[key] == nil {
			l.all, l.which = true, append(l.which, "that are beyond the cluster's "+key)
			return nil
		}
		n, err := strconv.ParseInt(*r.after[key], 10, 64)
		if err != nil || n < 0 {
			return nil
		}
		l.which = append(l.which, fmt.Sprintf(which, declared.WithUnit(key, *r.after[key])))
		return &n
	}
	keptLonger := gains("delete") || isRisk("retention.exact", "retention.hold.groups", "retention.hold.max.ms", "retention.hold.max.bytes")
	if keptLonger || isRisk(ageKey) {
		l.age = limit(ageKey, "that are older than %s")
	}
	if keptLonger || isRisk(sizeKey) {
		l.size = limit(sizeKey, "that are beyond %s in a partition")
		l.all = l.all || (l.size != nil && isSame(r.before[tieredKey], new("true"))) // a broker tells only the local size
	}
	if gains("compact") || isRisk(lagKey) {
		l.all, l.which = true, append(l.which, "whose key has a later record")
	}
	if isRisk(tieredKey, dropTierKey) {
		l.all, l.which = true, append(l.which, "that are in remote storage, once that is turned off")
	}
	if len(l.which) == 0 {
		return nil
	}
	return l
}

// countPatience bounds the counting, so that a broker which is down does not keep an operator from freeing a disk.
const countPatience = 5 * time.Second

// countLosses adds each loss to its change. Retention deletes only a beginning of a log in which every record has expired, so the
// offset of the first record that has not is a bound.
func (p *planner) countLosses(ctx context.Context, losses []*loss) {
	ctx, cancel := context.WithTimeout(ctx, min(countPatience, deadline.Left(ctx)/3))
	defer cancel()
	var led, aged, sized []client.TopicPartition
	cutoffs, now := map[string]int64{}, time.Now().UnixMilli()
	for _, l := range losses {
		var partitions []client.TopicPartition
		for _, part := range l.topic.Partitions {
			if part.Leader >= 0 {
				partitions = append(partitions, client.TopicPartition{Topic: l.topic.name, Partition: part.Partition})
			}
		}
		led = append(led, partitions...)
		if l.age != nil && !l.all {
			aged, cutoffs[l.topic.name] = append(aged, partitions...), max(now-*l.age, 0)
		}
		if l.size != nil && !l.all {
			sized = append(sized, partitions...)
		}
	}
	logs := logBounds{
		starts: p.offsets(ctx, led, func(string) int64 { return client.OffsetSpecs["earliest"] }),
		ends:   p.offsets(ctx, led, func(string) int64 { return client.OffsetSpecs["latest"] }),
		kept:   p.offsets(ctx, aged, func(topic string) int64 { return cutoffs[topic] }),
		sizes:  p.sizes(ctx, sized),
	}
	for _, l := range losses {
		l.change.Deletions = append(l.change.Deletions, logs.count(l))
	}
}

// logBounds lacks the partitions of which no broker has told.
type logBounds struct {
	starts, ends, kept, sizes map[client.TopicPartition]int64
}

func (b logBounds) count(l *loss) Deletion {
	d := Deletion{Topic: l.topic.name, Which: strings.Join(l.which, ", and those ")}
	var sum int64
	for _, part := range l.topic.Partitions {
		at := client.TopicPartition{Topic: l.topic.name, Partition: part.Partition}
		start, hasStart := b.starts[at]
		end, hasEnd := b.ends[at]
		if !hasStart || !hasEnd {
			return d
		}
		all, deleted := max(end-start, 0), int64(0)
		kept, hasKept := b.kept[at]
		size, hasSize := b.sizes[at]
		if l.age != nil {
			deleted = kept - start
		}
		switch {
		case l.all, l.age != nil && (!hasKept || kept < 0), l.size != nil && !hasSize:
			deleted = all
		case l.size != nil && size > *l.size:
			deleted, d.Estimated = max(deleted, int64(float64(all)*float64(size-*l.size)/float64(size))), true
		}
		sum += max(deleted, 0)
	}
	d.Records = &sum
	return d
}

// offsets asks for another timestamp in each topic, with one request to each leader. keeps I7
func (p *planner) offsets(
	ctx context.Context, of []client.TopicPartition, timestamp func(topic string) int64,
) map[client.TopicPartition]int64 {
	byTopic := client.Requests(func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
		if list, ok := req.(*kmsg.ListOffsetsRequest); ok {
			for _, t := range list.Topics {
				for i := range t.Partitions {
					t.Partitions[i].Timestamp = timestamp(t.Topic)
				}
			}
		}
		return p.admin.Requests(ctx, name, req)
	})
	found, err := byTopic.ListOffsets(ctx, of, 0)
	p.noteUncounted(err)
	return found
}

// sizes returns that of each partition's largest replica.
func (p *planner) sizes(ctx context.Context, of []client.TopicPartition) map[client.TopicPartition]int64 {
	if len(of) == 0 {
		return nil
	}
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, partitions := range client.ByTopic(of) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: partitions})
	}
	resp, err := client.Call[*kmsg.DescribeLogDirsResponse](ctx, p.admin, "describeLogDirs", req)
	if err != nil {
		p.noteUncounted(err)
		return nil
	}
	sizes := map[client.TopicPartition]int64{}
	for _, dir := range resp.Dirs {
		for _, t := range dir.Topics {
			for _, part := range t.Partitions {
				at := client.TopicPartition{Topic: t.Topic, Partition: part.Partition}
				sizes[at] = max(sizes[at], part.Size)
			}
		}
	}
	return sizes
}

func (p *planner) noteUncounted(err error) {
	if note := fmt.Sprintf("Not all records could be counted: %v", err); err != nil && !slices.Contains(p.Notes, note) {
		p.Notes = append(p.Notes, note)
	}
}
