package copying

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// trialName names a topic or a group in requests that only check something.
const trialName = metadata.MirrorTopic + "_trial"

// IsCopied reports whether a topic config follows the source. Those of remote storage belong to each cluster, and those of
// replication and fsync are only made stricter.
func IsCopied(key string) bool {
	ownPrefixes := []string{"min.insync.", "unclean.", "leader.replication.", "follower.replication.", "flush.", "remote.", "local."}
	_, known := config.Lookup(config.Topic(), key)
	return known && !slices.ContainsFunc(ownPrefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// A configFit turns the configs of a source's topics into those of their copies. It is valid for one pass over the topics.
type configFit struct {
	mirror.Selection
	target   *mirror.Site
	intoHome bool
	defaults map[string]string
	replicas int                          // the default
	trials   map[string]map[string]string // the results of accepted
}

func newConfigFit(ctx context.Context, l *mirror.Link) (*configFit, error) {
	s := l.Target
	trial, err := s.SendCreations(ctx, true, transfer.NewTopic(trialName, 1, -1, nil))
	if errors.Is(err, kerr.InvalidReplicationFactor) {
		trial, err = s.SendCreations(ctx, true, transfer.NewTopic(trialName, 1, 1, nil))
	}
	f := &configFit{Selection: l.Selection, target: s, defaults: map[string]string{}, trials: map[string]map[string]string{}}
	f.replicas, f.intoHome = int(trial.ReplicationFactor), l.IntoHome()
	for _, c := range trial.Configs {
		if c.Value != nil {
			f.defaults[c.Name] = *c.Value
		}
	}
	return f, err
}

// wanted returns the configs of a copy.
func (f *configFit) wanted(topic string, source transfer.TopicConfigs) map[string]string {
	configs := map[string]string{}
	if !f.NoConfigs {
		configs = f.translate(source)
	} else if topic == metadata.SchemasTopic {
		configs["cleanup.policy"] = "compact"
	}
	if !f.intoHome {
		maps.Copy(configs, f.RetentionConfigs(topic))
	}
	return configs
}

// initial returns the configs of a new copy. One that replaces a topic gets that topic's configs: in the home cluster all of them,
// and in a standby those that do not follow the source. keeps I16
func (f *configFit) initial(topic string, source transfer.TopicConfigs, replaced mirror.Original) map[string]string {
	configs := f.wanted(topic, source)
	if f.intoHome && replaced.Successor != "" {
		clear(configs)
	}
	for key, value := range replaced.Configs {
		if _, set := configs[key]; !set && (f.intoHome || f.NoConfigs || !IsCopied(key)) {
			configs[key] = value
		}
	}
	return configs
}

// translate returns configs with which a copy keeps at least the records that its source keeps.
func (f *configFit) translate(source transfer.TopicConfigs) map[string]string {
	configs := maps.Clone(source.Defining)
	const before, after = "message.timestamp.before.max.ms", "message.timestamp.after.max.ms"
	const segmentBytesMin = 1 << 20 // since Kafka 4.0
	effective := maps.Clone(source.Effective)
	if both, old := effective["message.timestamp.difference.max.ms"]; old { // before Kafka 4.0; from 3.6 on as the others' default
		for _, key := range []string{before, after} {
			if _, set := source.Defining[key]; !set {
				effective[key] = both
			}
		}
	}
	if size, err := strconv.Atoi(configs["segment.bytes"]); err == nil && size < segmentBytesMin {
		configs["segment.bytes"] = strconv.Itoa(segmentBytesMin)
	}
	// Older releases and hosted services have other defaults.
	for _, key := range []string{"cleanup.policy", "retention.ms", "retention.bytes", before, after} {
		option, _ := config.Lookup(config.Topic(), key)
		if value, known := effective[key]; known && value != option.Default {
			configs[key] = value
		}
	}
	maps.DeleteFunc(configs, func(key, _ string) bool { return !IsCopied(key) })
	transfer.OverrideDefaults(configs, maps.Clone(f.defaults))
	return configs
}

// accepted returns those of the configs that the target allows.
func (f *configFit) accepted(ctx context.Context, configs map[string]string) (map[string]string, error) {
	name := fmt.Sprintf("%q", configs)
	if known, tried := f.trials[name]; tried {
		return maps.Clone(known), nil
	}
	all, err := f.accepts(ctx, configs)
	kept := map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		kept[key] = configs[key]
		allowed := all
		if !all && err == nil {
			allowed, err = f.accepts(ctx, kept)
		}
		if !allowed {
			delete(kept, key)
		}
	}
	if err == nil {
		f.trials[name] = maps.Clone(kept)
	}
	return kept, err
}

func (f *configFit) accepts(ctx context.Context, configs map[string]string) (bool, error) {
	_, err := f.target.SendCreations(ctx, true, transfer.NewTopic(trialName, 1, 1, configs))
	if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.InvalidRequest) {
		return false, nil
	}
	return err == nil, err
}

// configChanges returns what makes a copy's configs the wanted ones. A nil value deletes. Configs that the source does not know stay.
func configChanges(wanted map[string]string, source, copied transfer.TopicConfigs) map[string]*string {
	changes := map[string]*string{}
	for key, value := range wanted {
		if was, set := copied.Own[key]; !set || was != value {
			changes[key] = &value
		}
	}
	for key := range copied.Own {
		_, isWanted := wanted[key]
		if _, sourceKnows := source.Effective[key]; !isWanted && sourceKnows && IsCopied(key) {
			changes[key] = nil
		}
	}
	return changes
}

// CopyConfigs gives the copies the present configs of their sources, unless they are in the home cluster. keeps I16
func (c *Copier) CopyConfigs(ctx context.Context) error {
	const topicsAtOnce = 200
	if c.IntoHome() {
		return nil
	}
	var names []string
	c.locked(func() {
		for name, t := range c.topics {
			if t.isSameAsSource() {
				names = append(names, name)
			}
		}
	})
	fit, err := newConfigFit(ctx, c.Link)
	if err != nil {
		return err
	}
	for names := range slices.Chunk(names, topicsAtOnce) {
		originals, copies := map[string]transfer.TopicConfigs{}, map[string]transfer.TopicConfigs{}
		sourceErr := c.Source.ReadChosenConfigs(ctx, names, func(name string, t transfer.TopicConfigs) { originals[name] = t })
		targetErr := c.Target.Quick.ReadConfigs(ctx, names, func(name string, t transfer.TopicConfigs) { copies[name] = t })
		err = transfer.Worse(err, transfer.Worse(c.Source.Blame(sourceErr), c.Target.Blame(targetErr)))
		for name, source := range originals {
			if copied, read := copies[name]; read {
				err = transfer.Worse(err, c.copyTopicConfigs(ctx, fit, name, source, copied))
			}
		}
	}
	return err
}

func (c *Copier) copyTopicConfigs(ctx context.Context, fit *configFit, name string, source, copied transfer.TopicConfigs) (err error) {
	wanted := fit.wanted(name, source)
	changes, accepted := configChanges(wanted, source, copied), wanted
	if len(changes) > 0 {
		if accepted, err = fit.accepted(ctx, wanted); err != nil {
			return err
		}
	}
	var refused []string
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if _, allowed := accepted[key]; !allowed {
			refused = append(refused, key+"="+wanted[key])
			delete(changes, key)
		}
	}
	var m private.Mirror
	var replicas int
	c.locked(func() {
		if t := c.topics[name]; t != nil {
			t.refused, m, replicas = refused, t.Mirror, t.replicas
		}
	})
	for key, value := range durabilityConfigs(source.Effective, copied.Effective, replicas) {
		changes[key] = &value
	}
	if len(changes) == 0 || m.State == "" {
		return nil
	}
	// The configs of a topic that was just recreated could delete the copy's records.
	if still, err := comparing.IsStillSource(ctx, c.Link, name, m); !still {
		return err
	}
	// A process that was suspended may not know of a promotion.
	if described, err := c.Target.Quick.Describe(ctx, transfer.AnyAddress); err != nil || described[name].Mirror.State != c.origin {
		return c.Target.Blame(err)
	}
	var request client.ConfigChanges
	for key, value := range changes {
		request.Add(kmsg.ConfigResourceTypeTopic, name, key, value)
	}
	return c.Target.Blame(transfer.RequestError(c.Target.Quick.AnyBroker().AlterConfigs(ctx, request), "setting the configs of %s", name))
}
