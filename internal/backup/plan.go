package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

type RestoreOptions struct {
	Transfer
	Backup          string            // its id; "" is the newest
	Topics          map[string]string // the new name of each topic to restore; nil: all, and the ACLs, quotas and users
	Until           time.Time         // unless zero, each partition ends before its first batch with a later timestamp
	Replicas        int               // 0: as in the backup, or as many as there are brokers
	Configs         map[string]string // replace those of the topics
	NoGroups        bool
	NoSecurity      bool
	NoBrokerConfigs bool
	KeepClosed      bool // copy the records only, so that a newer backup can continue them
}

// An Action is what a restore does with a topic.
type Action string

const (
	CreateTopic   Action = "create"
	ContinueTopic Action = "continue"   // an earlier restore left it closed
	RestartTopic  Action = "start over" // that one's copy cannot be continued, so it is deleted
)

// A Plan is a restore that has changed nothing yet.
type Plan struct {
	Backup    *Manifest
	Topics    []*Target
	Groups    []Group // with the new names of topics
	ACLs      []ACL
	Quotas    []Quota
	Users     []private.ScramCredential
	Resources []Resource // with the configs that the cluster lacks
	Warnings  []string
	Refused   []string // after Run: a sentence for each config that the cluster did not take

	options   RestoreOptions
	store     Store
	cluster   *Cluster
	limit     requestLimit
	written   int64 // counts steps, as a sign of progress
	committed int   // of Groups
}

// A Target is a topic that is to be restored.
type Target struct {
	From     *Topic // without the extents that Until leaves out
	Name     string
	Action   Action
	Replicas int

	configs map[string]string
	id      [16]byte // in the target, once it exists
	origin  origin
	claimed string   // the origin that the topic has until that is set
	old     [16]byte // of the topic that RestartTopic deletes
}

// An origin is the note that keeps a topic closed. It says what the topic's logs are a prefix of.
type origin struct {
	backup, topicID, topic string
	untilMs                int64
	sealed                 bool // the logs may have markers that the backup has not
}

func (o origin) String() string {
	return fmt.Sprintf("%s %s %s %d %t", o.backup, o.topicID, o.topic, o.untilMs, o.sealed)
}

func parseOrigin(text string) (o origin, ok bool) {
	_, err := fmt.Sscanf(text, "%s %s %s %d %t", &o.backup, &o.topicID, &o.topic, &o.untilMs, &o.sealed)
	return o, err == nil
}

func (p *Plan) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.Warnings, text) {
		p.Warnings = append(p.Warnings, text)
	}
}

// NewPlan finds out what a restore would do, and all the reasons against it that can be known beforehand.
func NewPlan(ctx context.Context, cluster *Cluster, store Store, o RestoreOptions) (*Plan, error) {
	m, err := store.Load(ctx, o.Backup)
	if err != nil {
		return nil, err
	}
	p := &Plan{Backup: m, Warnings: slices.Clone(m.Warnings), options: o, store: store, cluster: cluster}
	if err := p.checkLoss(ctx); err != nil {
		return nil, err
	}
	if err := p.chooseTopics(ctx); err != nil {
		return nil, err
	}
	p.chooseGroups()
	return p, cluster.retry(ctx, nil, func() error { return p.inspect(ctx) })
}

func (p *Plan) chooseTopics(ctx context.Context) error {
	o := p.options
	for _, name := range slices.Sorted(maps.Keys(o.Topics)) {
		if p.Backup.topic(name) == nil {
			return fmt.Errorf("backup %s has no topic %q: quire backup list URL --backup %[1]s shows its topics", p.Backup.ID, name)
		}
	}
	listed, err := p.store.packs(ctx)
	if err != nil {
		return err
	}
	names := map[string]bool{}
	for _, from := range p.Backup.Topics {
		name, chosen := o.Topics[from.Name]
		if !chosen && o.Topics != nil {
			continue
		}
		t := &Target{From: from, Name: cmp.Or(name, from.Name), origin: origin{backup: p.Backup.ID, topicID: from.ID, topic: from.Name}, configs: map[string]string{}}
		if names[t.Name] {
			return fmt.Errorf("two topics would be restored as %s", t.Name)
		}
		names[t.Name] = true
		for _, partition := range from.Partitions {
			for _, e := range partition.Extents {
				if err := (&Manifest{Packs: p.Backup.Packs[e.Pack:][:1]}).checkPacks(listed); err != nil {
					return fmt.Errorf("backup %s cannot restore topic %s: %w", p.Backup.ID, from.Name, err)
				}
			}
		}
		for _, key := range slices.Sorted(maps.Keys(from.Configs)) {
			if _, known := config.Lookup(config.Topic(), key); !known {
				p.warn("The topic config %s is not restored: Quire does not know it.", key)
			} else if !strings.HasSuffix(key, ".throttled.replicas") { // those name the source's brokers
				t.configs[key] = from.Configs[key]
			}
		}
		maps.Copy(t.configs, o.Configs)
		if !o.Until.IsZero() {
			t.origin.untilMs = o.Until.UnixMilli()
			if t.From, err = p.until(ctx, from, t.origin.untilMs); err != nil {
				return err
			}
			p.warn("--until cuts each partition by its own timestamps. A transaction that was being committed then may be restored in part, " +
				"and groups resume at their positions in the backup, or at the end.")
			if strings.Contains(from.Configs["cleanup.policy"], "compact") {
				p.warn("Topic %s is compacted, so --until leaves out each key whose value of that time had been replaced before the backup.", from.Name)
			}
		}
		p.Topics = append(p.Topics, t)
	}
	return nil
}

// until returns a copy of a topic whose partitions end before their first batch with a timestamp after ms.
func (p *Plan) until(ctx context.Context, whole *Topic, ms int64) (*Topic, error) {
	t := new(*whole)
	t.Partitions = nil
	pieces := make([][]piece[*Partition], len(p.Backup.Packs))
	for _, from := range whole.Partitions {
		part := new(*from)
		t.Partitions = append(t.Partitions, part)
		if at := slices.IndexFunc(from.Extents, func(e Extent) bool { return e.MaxTime > ms }); at >= 0 {
			part.Extents = slices.Clone(from.Extents[:at])
			pieces[from.Extents[at].Pack] = append(pieces[from.Extents[at].Pack], piece[*Partition]{Extent: &from.Extents[at], of: part})
		}
	}
	for pack, err := range readPacks(ctx, p.store, p.Backup.Packs, pieces, nil) {
		if err != nil {
			return nil, err
		}
		for _, c := range pack.pieces {
			part, kept := c.of, Extent{Pack: c.Pack, Pos: c.Pos, MinTime: c.MinTime, MaxTime: -1}
			for {
				e, err := record.FirstEntry(c.batches[kept.Size:])
				if err != nil || e.MaxTimestamp() > ms {
					break
				}
				kept.Size, kept.End, kept.MaxTime = kept.Size+int32(len(e)), int64(e.LastOffset())+1, max(kept.MaxTime, e.MaxTimestamp())
			}
			if kept.CRC = objectstore.Checksum(0, c.batches[:kept.Size]); kept.End > part.Start {
				part.Extents = append(part.Extents, kept)
			}
			if part.End = part.Start; len(part.Extents) > 0 {
				part.End = part.Extents[len(part.Extents)-1].End
			}
		}
		pack.release()
	}
	return t, nil
}

func (p *Plan) chooseGroups() {
	if p.options.NoGroups || p.options.KeepClosed {
		return
	}
	targets := map[string]*Target{}
	for _, t := range p.Topics {
		targets[t.From.Name] = t
	}
	for _, g := range p.Backup.Groups {
		var offsets []GroupOffset
		for _, o := range g.Offsets {
			if t := targets[o.Topic]; t != nil {
				offsets = append(offsets, GroupOffset{t.Name, o.Partition, min(o.Offset, t.From.Partitions[o.Partition].End), o.Metadata})
			}
		}
		if len(offsets) > 0 {
			p.Groups = append(p.Groups, Group{g.Name, offsets, g.Share})
		}
	}
}

// inspect compares the plan with the cluster.
func (p *Plan) inspect(ctx context.Context) error {
	v, err := p.cluster.view(ctx)
	if err != nil {
		return err
	}
	if foreign, err := p.cluster.foreignBroker(ctx, v); err != nil || foreign != "" {
		return cmp.Or(err, fmt.Errorf("broker %s runs Apache Kafka or an older Quire: a restore needs this release on every node", foreign))
	}
	p.limit, err = p.cluster.requestLimit(ctx, v)
	if err != nil {
		return err
	}
	existing, err := p.cluster.describe(ctx, v.Addresses()[0])
	if err != nil {
		return err
	}
	var taken []string
	earlier := map[string]*Manifest{}
	for _, t := range p.Topics {
		t.Action, t.Replicas = CreateTopic, cmp.Or(p.options.Replicas, min(t.From.Replicas, len(v.Brokers)))
		if e, exists := existing[t.Name]; exists {
			was, ok := parseOrigin(*cmp.Or(e.Origin, new("")))
			if !ok || was.topicID != t.origin.topicID || was.topic != t.origin.topic {
				taken = append(taken, t.Name)
				continue
			}
			said := v.Topics[t.Name]
			if said == nil || said.TopicID != e.ID || len(said.Partitions) == 0 {
				return client.Transientf("topic %s is not in the metadata; the client needs Describe on it", t.Name)
			}
			if ok, err = p.continues(ctx, t, was, earlier); err != nil {
				return err
			} else if ok && len(said.Partitions) == len(t.From.Partitions) {
				t.Action, t.id, t.Replicas = ContinueTopic, e.ID, len(said.Partitions[0].Replicas)
				t.claimed, t.origin.sealed = *e.Origin, was.sealed
			} else {
				t.Action, t.old = RestartTopic, e.ID
			}
		}
		if t.Replicas < t.From.Replicas && p.options.Replicas == 0 {
			p.warn("Some topics get fewer replicas than they had: the cluster has %d live brokers.", len(v.Brokers))
		}
	}
	if len(taken) > 0 {
		return fmt.Errorf("a restore never overwrites, and the cluster already has %d of its topics: %s. Choose others with --topic, or a new name with --topic OLD=NEW",
			len(taken), Some(taken))
	}
	if err := p.checkConfigs(ctx); err != nil {
		return err
	}
	if err := p.planResources(ctx, v); err != nil || p.options.Topics != nil || p.options.NoSecurity || p.options.KeepClosed {
		return err
	}
	return p.planSecurity(ctx)
}

// continues reports whether all that a restore from was may have written is also in the plan's backup, or below its start.
// keeps I8
func (p *Plan) continues(ctx context.Context, t *Target, was origin, earlier map[string]*Manifest) (bool, error) {
	if same := was.backup == p.Backup.ID; same || was.sealed || was.untilMs != 0 || t.origin.untilMs != 0 {
		return same && was.untilMs == t.origin.untilMs, nil
	}
	m, loaded := earlier[was.backup]
	if !loaded {
		var err error
		if m, err = p.store.Load(ctx, was.backup); err != nil && !objectstore.Damaged(err) {
			return false, err
		}
		earlier[was.backup] = m
	}
	if m == nil || m.topic(was.topic) == nil || len(m.topic(was.topic).Partitions) != len(t.From.Partitions) {
		return false, nil
	}
	for n, old := range m.topic(was.topic).Partitions {
		now := t.From.Partitions[n]
		kept := slices.DeleteFunc(slices.Clone(old.Extents), func(e Extent) bool { return e.End <= now.Start })
		if old.Start > now.Start || len(kept) > len(now.Extents) || !slices.EqualFunc(kept, now.Extents[:len(kept)], func(a, b Extent) bool {
			return m.Packs[a.Pack] == p.Backup.Packs[b.Pack] && a.Pos == b.Pos && a.Size == b.Size
		}) {
			return false, nil
		}
	}
	return true, nil
}

// creations yields requests that create topics closed, each within the limits of the controller and of a request's size.
func (p *Plan) creations(targets []*Target, yield func(*kmsg.CreateTopicsRequest) error) error {
	const partitionsPerRequest = 2000
	for len(targets) > 0 {
		req := &kmsg.CreateTopicsRequest{TimeoutMillis: 20000}
		partitions, room := 0, p.limit.bytes-requestOverhead
		for ; len(targets) > 0; targets = targets[1:] {
			topic := targets[0].creation()
			partitions += int(topic.NumPartitions)
			room -= len((&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}}).AppendTo(nil))
			if len(req.Topics) > 0 && (partitions > partitionsPerRequest || room < 0) {
				break
			}
			req.Topics = append(req.Topics, topic)
		}
		if err := yield(req); err != nil {
			return err
		}
	}
	return nil
}

func (t *Target) creation() kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{
		Topic: t.Name, NumPartitions: int32(len(t.From.Partitions)), ReplicationFactor: int16(t.Replicas),
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: metadata.RestoreConfig, Value: new(t.origin.String())}},
	}
	for _, key := range slices.Sorted(maps.Keys(t.configs)) {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(t.configs[key])})
	}
	return topic
}

// checkConfigs lets the controller validate the topics, overrides its stricter defaults, and warns of what their retention will delete.
func (p *Plan) checkConfigs(ctx context.Context) error {
	byName := map[string]*Target{}
	var trials []*Target
	for _, t := range p.Topics {
		trial := new(*t)
		if t.Action != CreateTopic { // its own name is taken
			trial.Name = fmt.Sprintf("quire-restore-trial-%s-%d", p.Backup.ID, len(trials))
		}
		byName[trial.Name], trials = t, append(trials, trial)
	}
	return p.creations(trials, func(req *kmsg.CreateTopicsRequest) error {
		req.ValidateOnly = true
		resp, err := client.AskAny[*kmsg.CreateTopicsResponse](ctx, p.cluster.Direct, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != len(req.Topics) {
			return client.Transientf("the controller has validated %d of %d topics", len(resp.Topics), len(req.Topics))
		}
		for _, r := range resp.Topics {
			t := byName[r.Topic]
			if t == nil {
				continue
			}
			switch err := refusal(r.ErrorCode, r.ErrorMessage, "topic %s cannot be created", t.Name); {
			case refusedByOlderController(r):
				return errors.New("the active controller runs Apache Kafka or an older Quire: a restore needs this release on every node")
			case errors.Is(err, kerr.InvalidConfig):
				return fmt.Errorf("%w (--config KEY=VALUE replaces a config of the backup)", err)
			case errors.Is(err, kerr.TopicAuthorizationFailed):
				return fmt.Errorf("%w (a restore needs Create on the cluster)", err)
			case err != nil:
				return err
			}
			values := map[string]string{}
			for _, c := range r.Configs {
				if c.Value != nil {
					values[c.Name] = *c.Value
				}
			}
			t.overrideDefaults(values)
			maps.Copy(values, t.configs)
			p.checkRetention(t, values)
		}
		return nil
	})
}

// refusedByOlderController reports whether a controller does not know metadata.RestoreConfig. This is a compatibility function, which
// has to read a message: Apache Kafka and the releases before 0.3.0 send INVALID_CONFIG as for any other config,
// and name the key only there.
func refusedByOlderController(r kmsg.CreateTopicsResponseTopic) bool {
	return r.ErrorCode != 0 && r.ErrorMessage != nil && strings.Contains(*r.ErrorMessage, metadata.RestoreConfig)
}

func (p *Plan) checkRetention(t *Target, values map[string]string) {
	ms, err1 := strconv.ParseInt(values["retention.ms"], 10, 64)
	bytes, err2 := strconv.ParseInt(values["retention.bytes"], 10, 64)
	if err1 != nil || err2 != nil {
		p.warn("Retention may delete restored records of topic %s: without DescribeConfigs on it, its limits are not known.", t.Name)
		return
	}
	if !strings.Contains(values["cleanup.policy"], "delete") {
		return
	}
	const margin = time.Hour // the restore takes a while
	var old, large bool
	for _, part := range t.From.Partitions {
		old = old || ms >= 0 && slices.ContainsFunc(part.Extents, func(e Extent) bool { return e.MinTime >= 0 && time.Now().Add(margin).UnixMilli()-e.MinTime > ms })
		large = large || bytes >= 0 && part.bytes() > bytes
	}
	if old {
		p.warn("Topic %s has records that are older than its retention.ms=%d, or will be within an hour. Retention deletes them once the topic is open; --config retention.ms=-1 keeps them.", t.Name, ms)
	}
	if large {
		p.warn("Topic %s is larger than its retention.bytes=%d. Retention deletes its oldest records once the topic is open; --config retention.bytes=-1 keeps them.", t.Name, bytes)
	}
}
