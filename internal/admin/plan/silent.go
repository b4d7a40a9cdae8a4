package plan

import (
	"context"
	"math"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/config"
)

// extremes has, for each of the retentionKeys that a broker can set, the defaults that keep and that delete the most records.
var extremes = map[string]struct{ keeping, deleting string }{
	policyKey: {"", "compact,delete"},
	ageKey:    {"-1", "0"},
	sizeKey:   {"-1", "0"},
	lagKey:    {strconv.FormatInt(math.MaxInt64, 10), "0"},
	exactKey:  {"false", "true"},
}

// worstInheritance returns what a broker that does not answer may have, or false if all brokers have answered.
// Only the defaults of the whole cluster are known to apply there.
func (p *planner) worstInheritance(ctx context.Context) (worst inheritance, needed bool, _ error) {
	known, err := p.defaults(ctx)
	if err != nil || len(known) == 0 || len(p.silent) == 0 {
		return worst, false, err
	}
	before := config.Layers{DynamicDefault: known[0].before.DynamicDefault}
	after := config.Layers{DynamicDefault: known[0].after.DynamicDefault}
	worst = inheritance{was: map[string]*string{}, will: map[string]*string{}, isGuess: true}
	for _, key := range retentionKeys {
		worst.was[key], worst.will[key] = inherited(declared.TopicKind, key, before), inherited(declared.TopicKind, key, after)
		extreme, isOfBroker := extremes[key]
		if !isOfBroker {
			continue
		}
		option, _ := config.Lookup(config.Topic(), key)
		setting := option.Broker[0]
		_, isChanged := p.work.settings[setting]
		if !isChanged {
			worst.was[key], worst.will[key] = &extreme.deleting, &extreme.deleting
			continue
		}
		if _, isSet := before.DynamicDefault[setting]; !isSet {
			worst.was[key] = &extreme.keeping
		}
		if _, isSet := after.DynamicDefault[setting]; !isSet {
			worst.will[key] = &extreme.deleting
		}
	}
	percent, isChanged := p.work.settings[diskKey]
	_, wasSet := before.DynamicDefault[diskKey]
	if isChanged && (percent == nil || (!wasSet && after.Of(diskKey).Float() > 0)) {
		worst.diskPercent = "0"
	}
	return worst, true, nil
}

// noteSilentLoss adds a Deletion to a change if the defaults of a broker that does not answer may make it delete records of a topic.
// keeps I3
func (p *planner) noteSilentLoss(ctx context.Context, t topic, changes declared.Configs, c *Change) error {
	// A change of one of these can bring an inherited limit into effect.
	isChanged := func(key string) bool { _, listed := changes[key]; return listed }
	if !p.dependsOnDefaults(changes) && !slices.ContainsFunc(append([]string{policyKey, exactKey}, holdKeys...), isChanged) {
		return nil
	}
	worst, needed, err := p.worstInheritance(ctx)
	if !needed || worst.retentionOf(t, changes).loss(t, nil) == nil {
		return err
	}
	for _, id := range p.silent {
		isReplica := func(part kmsg.MetadataResponseTopicPartition) bool { return slices.Contains(part.Replicas, id) }
		isNoted := func(d Deletion) bool { return isSame(d.SilentBroker, &id) }
		if slices.ContainsFunc(t.Partitions, isReplica) && !slices.ContainsFunc(c.Deletions, isNoted) {
			d := Deletion{SilentBroker: &id}
			if c.Kind == declared.TopicKind {
				d.Topic = t.name
			}
			c.Deletions = append(c.Deletions, d)
		}
	}
	return nil
}

// noteSilent names the brokers that the cluster has fenced, and those that the plan has asked in vain.
func (p *planner) noteSilent(ctx context.Context) error {
	if p.admin == nil || len(p.Changes) == 0 {
		return nil
	}
	cluster, err := p.describeCluster(ctx)
	if err != nil {
		return err
	}
	silent := slices.Clone(p.silent)
	for _, b := range cluster.Brokers {
		if b.IsFenced {
			silent = append(silent, b.NodeID)
		}
	}
	if slices.Sort(silent); len(silent) > 0 {
		p.notef("There is no answer from %s, whose own configs are therefore not known.", units.Nodes("broker", slices.Compact(silent)))
	}
	return nil
}
