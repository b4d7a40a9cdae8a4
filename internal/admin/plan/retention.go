package plan

import (
	"context"
	"fmt"
	"maps"
	"reflect"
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
	tieredKey, dropTierKey, exactKey   = "remote.storage.enable", "remote.log.delete.on.disable", "retention.exact"
)

// retentionKeys are the topic configs for which manage.CanDelete can be true.
var retentionKeys = append([]string{policyKey, ageKey, sizeKey, lagKey, tieredKey, dropTierKey, exactKey}, holdKeys...)

var holdKeys = []string{"retention.hold.groups", "retention.hold.max.ms", "retention.hold.max.bytes"}

// diskKey is the one broker config that deletes records without a topic config of its own.
const diskKey = "retention.disk.percent"

// ConcernsRetention is false if no config of a Set can delete records, whatever the cluster has.
func ConcernsRetention(want *declared.Set) bool {
	for _, t := range want.Topics {
		if slices.ContainsFunc(retentionKeys, func(key string) bool { _, listed := t.Configs[key]; return listed }) {
			return true
		}
	}
	return concernRetention(want.Settings)
}

func concernRetention(settings declared.Configs) bool {
	_, limitsDisks := settings[diskKey]
	return limitsDisks || slices.ContainsFunc(config.Topic(), func(o config.Option) bool {
		isListed := func(key string) bool { _, listed := settings[key]; return listed }
		return slices.Contains(retentionKeys, o.Key) && slices.ContainsFunc(o.Broker, isListed)
	})
}

// An inheritance has the defaults of the retentionKeys on a broker, before and after the plan. One that is not known is missing.
type inheritance struct {
	was, will map[string]*string
	// diskPercent is the new value of diskKey, if that deletes more than the old one.
	diskPercent string
	// isGuess is for a broker that has not answered. What another has described as a topic's inherited values need not apply there.
	isGuess bool
}

// inheritancesOfBrokers returns at least one.
func (p *planner) inheritancesOfBrokers(ctx context.Context) ([]inheritance, error) {
	return p.inheritances.get(func() (all []inheritance, _ error) {
		brokers, err := p.defaults(ctx)
		for _, d := range brokers {
			one := inheritance{was: map[string]*string{}, will: map[string]*string{}}
			for _, key := range retentionKeys {
				one.was[key], one.will[key] = inherited(declared.TopicKind, key, d.before), inherited(declared.TopicKind, key, d.after)
			}
			if was, will := d.before.Of(diskKey).Float(), d.after.Of(diskKey).Float(); will > 0 && (was == 0 || will < was) {
				one.diskPercent = strconv.FormatFloat(will, 'f', -1, 64)
			}
			if !slices.ContainsFunc(all, func(other inheritance) bool { return reflect.DeepEqual(one, other) }) {
				all = append(all, one)
			}
		}
		if len(all) == 0 { // assume the worst of the defaults for which manage.CanDelete does not
			all = []inheritance{{will: map[string]*string{lagKey: new("0"), exactKey: new("true")}}}
		}
		return all, err
	})
}

// changes reports whether the default of a key is known to change.
func (i inheritance) changes(key string) bool {
	return i.was != nil && !isSame(i.was[key], i.will[key])
}

// A retention has the values of a topic's retentionKeys. One is nil if it has none, or if the default that follows is not known.
type retention struct {
	before, after map[string]*string
	// differs has the keys whose value changes, or may.
	differs map[string]bool
	// inherited has the keys that the topic will inherit, and whose defaults change.
	inherited   []string
	diskPercent string
}

// retentionOf returns that on the first broker on which the topic loses records, if there is one.
func (p *planner) retentionOf(ctx context.Context, t topic, changes declared.Configs) (r retention, err error) {
	brokers := []inheritance{{}}
	if p.dependsOnDefaults(changes) {
		brokers, err = p.inheritancesOfBrokers(ctx)
	}
	for _, broker := range brokers {
		if r = broker.retentionOf(t, changes); r.loss(t, nil) != nil {
			break
		}
	}
	return r, err
}

// dependsOnDefaults reports whether a topic with these changes may inherit other values of its retentionKeys than it has now.
func (p *planner) dependsOnDefaults(changes declared.Configs) bool {
	resets := func(key string) bool { value, isChanged := changes[key]; return isChanged && value == nil }
	return concernRetention(p.work.settings) || slices.ContainsFunc(retentionKeys, resets)
}

func (i inheritance) retentionOf(t topic, changes declared.Configs) retention {
	r := retention{before: map[string]*string{}, after: map[string]*string{}, differs: map[string]bool{}, diskPercent: i.diskPercent}
	own := t.configs.own()
	for _, key := range retentionKeys {
		value, isChanged := changes[key]
		if r.before[key] = t.configs.effective(key); own[key] == nil && (i.changes(key) || i.isGuess) {
			r.before[key] = i.was[key]
		}
		switch inherits := value == nil && (isChanged || own[key] == nil); {
		case inherits && i.changes(key):
			r.after[key], r.inherited = i.will[key], append(r.inherited, key)
		case inherits && isChanged:
			r.after[key] = i.will[key]
		case isChanged:
			r.after[key] = value
		default:
			r.after[key] = r.before[key]
		}
		r.differs[key] = !isSame(r.before[key], r.after[key]) || (isChanged && t.configs.err != nil)
	}
	return r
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
	if !concernRetention(p.work.settings) {
		return false
	}
	brokers, err := p.inheritancesOfBrokers(ctx) // comparing the topics reports the error
	worst, needed, failure := p.worstInheritance(ctx)
	if needed {
		brokers = append(slices.Clip(brokers), worst)
	}
	return err != nil || failure != nil || slices.ContainsFunc(brokers, func(i inheritance) bool {
		return i.was == nil || i.diskPercent != "" || slices.ContainsFunc(retentionKeys, func(key string) bool {
			return i.changes(key) && i.was[key] != nil && manage.CanDelete(key, &manage.Setting{Value: *i.was[key], Own: true}, i.will[key])
		})
	})
}

// changedDefaults returns the new defaults of the retentionKeys that change.
func (p *planner) changedDefaults(ctx context.Context) (declared.Configs, error) {
	if !concernRetention(p.work.settings) {
		return nil, nil
	}
	brokers, err := p.inheritancesOfBrokers(ctx)
	changed := maps.Clone(brokers[0].will)
	maps.DeleteFunc(changed, func(key string, _ *string) bool { return !brokers[0].changes(key) })
	return changed, err
}

func (p *planner) noteHiddenLoss() {
	if c := p.changed[theCluster]; !slices.Contains(c.Deletions, Deletion{}) {
		c.Deletions = append(c.Deletions, Deletion{})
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
	keptLonger := gains("delete") || isRisk(exactKey) || isRisk(holdKeys...)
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
	if r.diskPercent != "" && r.has("delete") {
		l.all, l.which = true, append(l.which, "that are the oldest while a log directory uses over "+r.diskPercent+"% of its volume")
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
