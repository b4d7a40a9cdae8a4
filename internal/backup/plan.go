package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// RestoreOptions are the options of NewPlan.
type RestoreOptions struct {
	Transfer
	Backup          string            // the backup's id; "" means the newest
	Topics          map[string]string // the new name of each topic to restore; nil means all, and also the ACLs, quotas and users
	Until           time.Time         // unless zero, each partition ends before its first batch with a later timestamp
	Replicas        int               // 0 means as in the backup, but at most one per broker
	Configs         map[string]string // override the configs of all restored topics
	NoGroups        bool
	NoSecurity      bool
	NoBrokerConfigs bool
	Expired         ExpiredRecords
	KeepClosed      bool // copy the records only, so that a newer backup can continue them
}

// An Action is what a restore does with a topic.
type Action string

const (
	CreateTopic   Action = "create"
	ContinueTopic Action = "continue"   // an earlier restore left the topic closed, and this one appends the rest
	RestartTopic  Action = "start over" // an earlier restore left the topic closed with other records, so it is recreated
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
	Refused   []string // set by Run: a message for each config that the cluster rejected

	options         RestoreOptions
	store           Store
	erasures        *erasedkeys.Registry
	cluster         *Cluster
	limit           transfer.RequestLimit
	progress        int64 // grows with each topic, group and byte that is restored, so that retries can tell progress
	groupsCommitted int   // the number of Groups whose offsets are restored
}

// A Target is a topic that is to be restored.
type Target struct {
	From     *Topic // without the extents that Until leaves out
	Name     string
	Action   Action
	Replicas int

	configs        map[string]string
	id             [16]byte // the topic id in the target cluster, once the topic exists
	origin         origin
	previousOrigin string   // the origin that the topic has in the cluster until claim replaces it
	staleID        [16]byte // the id of the topic that RestartTopic deletes
}

// An origin is the entry in the cluster's metadata that keeps a restored topic closed to clients.
// It names the backup and the topic of which the restored logs are a prefix.
type origin struct {
	backup, topicID, topic string
	untilMs                int64
	sealed                 bool // the logs may have abort markers that are not in the backup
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

// NewPlan works out what a restore would do, without changing anything. It fails for each obstacle that can be known in advance.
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
	if p.erasures, err = store.newestErasures(ctx, m); err != nil {
		return nil, err
	}
	p.chooseGroups()
	return p, cluster.Retry(ctx, nil, func() error { return p.inspect(ctx) })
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
		t := &Target{
			From:    from,
			Name:    cmp.Or(name, from.Name),
			origin:  origin{backup: p.Backup.ID, topicID: from.ID, topic: from.Name},
			configs: map[string]string{},
		}
		if names[t.Name] {
			return fmt.Errorf("two topics would be restored as %s", t.Name)
		}
		names[t.Name] = true
		if err := p.checkTopicPacks(from, listed); err != nil {
			return err
		}
		p.chooseConfigs(t)
		if p.keepsAllSchemas(t) {
			p.protectSchemas(t)
		} else if !o.Until.IsZero() {
			if err := p.applyUntil(ctx, t); err != nil {
				return err
			}
		}
		p.Topics = append(p.Topics, t)
	}
	return nil
}

// checkTopicPacks fails if the listing of the store lacks a pack that a topic needs.
func (p *Plan) checkTopicPacks(t *Topic, listed map[string]objectstore.Object) error {
	for _, partition := range t.Partitions {
		for _, e := range partition.Extents {
			if err := p.Backup.Packs[e.Pack].checkListed(listed); err != nil {
				return fmt.Errorf("backup %s cannot restore topic %s: %w", p.Backup.ID, t.Name, err)
			}
		}
	}
	return nil
}

// chooseConfigs gives a target the topic configs of the backup that apply in another cluster, and then those of the options.
func (p *Plan) chooseConfigs(t *Target) {
	for _, key := range slices.Sorted(maps.Keys(t.From.Configs)) {
		if _, known := config.Lookup(config.Topic(), key); !known {
			p.warn("The topic config %s is not restored: Quire does not know it.", key)
		} else if !strings.HasSuffix(key, ".throttled.replicas") { // replication throttles name the source's brokers
			t.configs[key] = t.From.Configs[key]
		}
	}
	maps.Copy(t.configs, p.options.Configs)
}

// applyUntil shortens a target's partitions to RestoreOptions.Until, and warns of the consequences.
func (p *Plan) applyUntil(ctx context.Context, t *Target) (err error) {
	t.origin.untilMs = p.options.Until.UnixMilli()
	if t.From, err = p.topicUntil(ctx, t.From, t.origin.untilMs); err != nil {
		return err
	}
	p.warn("--until cuts each partition by its own timestamps. A transaction that was being committed then may be restored in part, " +
		"and groups resume at their positions in the backup, or at the end.")
	if strings.Contains(t.From.Configs["cleanup.policy"], "compact") {
		p.warn("Topic %s is compacted, so --until leaves out each key whose value of that time had been replaced before the backup.",
			t.From.Name)
	}
	return nil
}

// topicUntil returns a copy of a topic whose partitions end before their first batch with a timestamp after ms.
func (p *Plan) topicUntil(ctx context.Context, whole *Topic, ms int64) (*Topic, error) {
	t := new(*whole)
	t.Partitions = nil
	pieces := make([][]piece[*Partition], len(p.Backup.Packs))
	for _, from := range whole.Partitions {
		part := new(*from)
		t.Partitions = append(t.Partitions, part)
		if at := slices.IndexFunc(from.Extents, func(e Extent) bool { return e.MaxTime > ms }); at >= 0 {
			part.Extents = slices.Clone(from.Extents[:at])
			split := &from.Extents[at] // only its batches can tell where the partition ends
			pieces[split.Pack] = append(pieces[split.Pack], piece[*Partition]{Extent: split, owner: part})
		}
	}
	for pack, err := range readPacks(ctx, p.store, p.Backup.Packs, pieces, nil) {
		if err != nil {
			return nil, err
		}
		for _, c := range pack.pieces {
			part := c.owner
			kept := Extent{Pack: c.Pack, Pos: c.Pos, MinTime: c.MinTime, MaxTime: -1}
			for {
				e, err := record.FirstEntry(c.batches[kept.Size:])
				if err != nil || e.MaxTimestamp() > ms {
					break
				}
				kept.Size += int32(len(e))
				kept.End = int64(e.LastOffset()) + 1
				kept.MaxTime = max(kept.MaxTime, e.MaxTimestamp())
			}
			kept.CRC = objectstore.Checksum(0, c.batches[:kept.Size])
			if kept.End > part.Start {
				part.Extents = append(part.Extents, kept)
			}
			part.End = part.Start
			if len(part.Extents) > 0 {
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
				o.Topic, o.Offset = t.Name, min(o.Offset, t.From.Partitions[o.Partition].End)
				offsets = append(offsets, o)
			}
		}
		if len(offsets) > 0 {
			p.Groups = append(p.Groups, Group{Name: g.Name, Offsets: offsets, Share: g.Share})
		}
	}
}

// inspect compares the plan with the target cluster. It decides each topic's Action, and which configs, ACLs, quotas and users to set.
func (p *Plan) inspect(ctx context.Context) error {
	v, err := p.cluster.View(ctx)
	if err != nil {
		return err
	}
	unsupported, err := p.cluster.FindUnsupportedBroker(ctx, v)
	if err != nil {
		return err
	}
	if unsupported != "" {
		return fmt.Errorf("broker %s runs Apache Kafka or an older Quire: a restore needs this release on every node", unsupported)
	}
	p.limit, err = p.cluster.RequestLimit(ctx, v)
	if err != nil {
		return err
	}
	if err := p.chooseActions(ctx, v); err != nil {
		return err
	}
	if err := p.checkConfigs(ctx); err != nil {
		return err
	}
	if err := p.planResources(ctx, v); err != nil {
		return err
	}
	switch {
	case p.options.NoSecurity || p.options.KeepClosed:
		return nil
	case p.options.Topics != nil:
		return p.planTopicACLs(ctx, v.ClusterID == p.Backup.ClusterID)
	}
	return p.planSecurity(ctx)
}

// chooseActions decides each topic's Action. It fails if a name belongs to a topic other than an unfinished restore of the same topic.
func (p *Plan) chooseActions(ctx context.Context, v *client.View) error {
	existing, err := p.cluster.Describe(ctx, v.Addresses()[0])
	if err != nil {
		return err
	}
	var taken []string
	earlier := map[string]*Manifest{}
	for _, t := range p.Topics {
		t.Action = CreateTopic
		t.Replicas = cmp.Or(p.options.Replicas, min(t.From.Replicas, len(v.Brokers)))
		if e, exists := existing[t.Name]; exists {
			was, closed := parseOrigin(originText(e))
			unfinishedRestore := closed && was.topicID == t.origin.topicID && was.topic == t.origin.topic
			if !unfinishedRestore {
				taken = append(taken, t.Name)
				continue
			}
			live := v.Topics[t.Name]
			if live == nil || live.TopicID != e.ID || len(live.Partitions) == 0 {
				return client.Transientf("topic %s is not in the metadata; the client needs Describe on it", t.Name)
			}
			isPrefix, err := p.canContinue(ctx, t, was, earlier)
			if err != nil {
				return err
			}
			if isPrefix && len(live.Partitions) == len(t.From.Partitions) {
				t.Action = ContinueTopic
				t.id = e.ID
				t.Replicas = len(live.Partitions[0].Replicas)
				t.previousOrigin = *e.Origin
				t.origin.sealed = was.sealed
			} else {
				t.Action = RestartTopic
				t.staleID = e.ID
			}
		}
		if t.Replicas < t.From.Replicas && p.options.Replicas == 0 {
			p.warn("Some topics get fewer replicas than they had: the cluster has %d live brokers.", len(v.Brokers))
		}
	}
	if len(taken) > 0 {
		return fmt.Errorf("a restore never overwrites, and the cluster already has %d of its topics: %s. "+
			"Choose others with --topic, or a new name with --topic OLD=NEW%s", len(taken), units.Some(taken), schemasTakenAdvice(taken))
	}
	_, hasSchemas := existing[schemasTopic]
	p.warnOfMissingSchemas(hasSchemas && v.ClusterID == p.Backup.ClusterID)
	return nil
}

// originText returns the origin of a closed topic, or "" for an open one.
func originText(t private.BackupTopic) string { return *cmp.Or(t.Origin, new("")) }

// canContinue reports whether everything that an earlier restore with the origin was may have written is also in the plan's backup,
// or lies below that backup's start offsets. earlier caches the manifests of other backups. keeps I8
func (p *Plan) canContinue(ctx context.Context, t *Target, was origin, earlier map[string]*Manifest) (bool, error) {
	if was.backup == p.Backup.ID {
		return was.untilMs == t.origin.untilMs, nil
	}
	if was.sealed || was.untilMs != 0 || t.origin.untilMs != 0 {
		return false, nil
	}
	m, loaded := earlier[was.backup]
	if !loaded {
		var err error
		if m, err = p.store.Load(ctx, was.backup); err != nil && !objectstore.Damaged(err) {
			return false, err
		}
		earlier[was.backup] = m
	}
	if m == nil {
		return false, nil
	}
	oldTopic := m.topic(was.topic)
	if oldTopic == nil || len(oldTopic.Partitions) != len(t.From.Partitions) {
		return false, nil
	}
	sameExtent := func(a, b Extent) bool { return a.End == b.End && a.identity() == b.identity() }
	for n, old := range oldTopic.Partitions {
		now := t.From.Partitions[n]
		kept := slices.DeleteFunc(slices.Clone(old.Extents), func(e Extent) bool { return e.End <= now.Start })
		isPrefix := len(kept) <= len(now.Extents) && slices.EqualFunc(kept, now.Extents[:len(kept)], sameExtent)
		if old.Start > now.Start || !isPrefix {
			return false, nil
		}
	}
	return true, nil
}

// forEachCreateRequest calls yield with requests that create the targets as closed topics.
func (p *Plan) forEachCreateRequest(targets []*Target, yield func(*kmsg.CreateTopicsRequest) error) error {
	var topics []kmsg.CreateTopicsRequestTopic
	for _, t := range targets {
		configs := maps.Clone(t.configs)
		configs[metadata.RestoreConfig] = t.origin.String()
		topics = append(topics, transfer.NewTopic(t.Name, len(t.From.Partitions), t.Replicas, configs))
	}
	return p.limit.ForEachCreateRequest(topics, yield)
}

// checkConfigs has the controller validate the creation of the topics. With the configs that the controller returns, it overrides
// the target's stricter defaults, and looks for records that retention will delete.
func (p *Plan) checkConfigs(ctx context.Context) error {
	byName := map[string]*Target{}
	var trials []*Target
	for _, t := range p.Topics {
		trial := new(*t)
		if t.Action != CreateTopic { // the topic exists, so its configs are validated under another name
			trial.Name = fmt.Sprintf("quire-restore-trial-%s-%d", p.Backup.ID, len(trials))
		}
		byName[trial.Name] = t
		trials = append(trials, trial)
	}
	var expiring []string
	err := p.forEachCreateRequest(trials, func(req *kmsg.CreateTopicsRequest) error {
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
			switch err := transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "topic %s cannot be created", t.Name); {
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
			transfer.OverrideDefaults(t.configs, values) // keeps I12
			maps.Copy(values, t.configs)
			if p.losesToRetention(t, values) {
				expiring = append(expiring, t.Name)
			}
		}
		return nil
	})
	if err != nil || len(expiring) == 0 {
		return err
	}
	return fmt.Errorf("nothing was restored, because retention would at once delete records of: %s. "+
		"Add --keep-expired to turn off the retention of these topics, or --drop-expired to let it delete those records",
		units.Some(expiring))
}

// refusedByOlderController reports whether a controller does not know metadata.RestoreConfig. It has to read the error message:
// Apache Kafka and the releases before 0.3.0 return INVALID_CONFIG as for any other config, and name the key only in the message.
func refusedByOlderController(r kmsg.CreateTopicsResponseTopic) bool {
	return r.ErrorCode != 0 && r.ErrorMessage != nil && strings.Contains(*r.ErrorMessage, metadata.RestoreConfig)
}
