package plan

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/acl"
)

var theCluster = declared.Ref{Kind: declared.ClusterKind}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func isSame[T comparable](a, b *T) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// isManaged reports whether a config is exported, and reset if a file omits it. Throttles belong to a running reassignment.
func isManaged(kind declared.Kind, key string) bool {
	_, err := declared.Option(kind, key)
	return err == nil && !strings.Contains(key, "replication.throttled.")
}

// isUnreadable lets a command change the configs that its user may alter but not describe.
func (p *planner) isUnreadable(c configs) bool {
	return c.err != nil && (!p.want.Partial || !client.IsDenied(c.err))
}

// difference returns the configs to set or, if nil, to reset. Unless exact is set, those that are not wanted stay.
func difference(have configs, want declared.Configs, exact bool) declared.Configs {
	own, changes := have.own(), declared.Configs{}
	for key, value := range want {
		old, isSet := own[key]
		if isUnknown := have.err != nil || (isSet && old == nil); isUnknown || !isSame(old, value) {
			changes[key] = value
		}
	}
	for key := range own {
		if _, listed := want[key]; exact && !listed && isManaged(have.kind, key) {
			changes[key] = nil
		}
	}
	return changes
}

// defaults are the broker configs before and after the plan.
type defaults struct{ before, after config.Layers }

// defaults returns those of each broker, or none if the caller may not describe a broker.
func (p *planner) defaults(ctx context.Context) ([]defaults, error) {
	return p.brokerDefaults.get(func() ([]defaults, error) { return p.readDefaults(ctx) })
}

func (p *planner) readDefaults(ctx context.Context) (all []defaults, _ error) {
	brokers, err := p.brokerConfigs(ctx)
	if client.IsDenied(err) {
		return nil, nil
	}
	for _, broker := range brokers {
		d := defaults{broker.layers(), broker.layers()}
		for key, value := range p.work.settings {
			if delete(d.after.DynamicDefault, key); value != nil {
				d.after.DynamicDefault[key] = *value
			}
		}
		all = append(all, d)
	}
	return all, err
}

// inherited returns the value that a thing has without one of its own, or nil if there is none.
func inherited(kind declared.Kind, key string, l config.Layers) *string {
	o, err := declared.Option(kind, key)
	if err != nil {
		return nil
	}
	v := config.TopicValue(o, nil, l)
	if kind == declared.ClusterKind {
		l.DynamicDefault = nil
		v = config.BrokerValue(o, l)
	}
	if v.Null {
		return nil
	}
	return new(declared.Canonical(kind, key, v.Text))
}

// showConfigs adds the changes of a thing's configs to the plan.
func (p *planner) showConfigs(ctx context.Context, c *Change, have configs, changes declared.Configs) error {
	own := have.own()
	for _, key := range sortedKeys(changes) {
		v := Value{Key: key, Old: own[key], New: changes[key]}
		o, err := declared.Option(c.Kind, key)
		if err != nil { // a command can set a secret
			c.Values = append(c.Values, Value{Key: key, Old: new(hidden), New: new(hidden)})
			continue
		}
		if manage.OnlyQuireHas(o) && v.New != nil && !p.onlyCompares {
			if isQuire, err := p.isQuire(ctx); err != nil {
				return err
			} else if !isQuire {
				p.problemf(c.ref().With(key), "only Quire has the config %s, and this cluster is not Quire", key)
			}
		}
		byDefault := have.effective(key)
		if isUnknown := v.New == nil || (v.Old == nil && byDefault == nil); isUnknown && c.Action == Update && !p.onlyCompares {
			all, err := p.defaults(ctx)
			if byDefault = nil; err != nil {
				return err
			} else if len(all) > 0 {
				byDefault = inherited(c.Kind, key, all[0].after)
			}
		}
		if byDefault != nil && (v.Old == nil || v.New == nil) {
			v.Default = *byDefault
		}
		c.Values = append(c.Values, v)
	}
	return nil
}

// hidden stands for a secret.
const hidden = "[hidden]"

func (p *planner) compareSettings(ctx context.Context) error {
	if len(p.want.Settings) == 0 {
		return nil
	}
	p.need(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	all, err := p.configs(ctx, declared.ClusterKind, []string{""})
	if err != nil {
		return err
	}
	have := all[""]
	if p.isUnreadable(have) {
		return have.err
	}
	if p.work.settings = difference(have, p.want.Settings, false); len(p.work.settings) == 0 {
		return nil
	}
	return p.showConfigs(ctx, p.change(Update, theCluster), have, p.work.settings)
}

func (p *planner) compareGroups(ctx context.Context) error {
	names := sortedKeys(p.want.Groups)
	all, err := p.configs(ctx, declared.GroupKind, names)
	if err != nil {
		return err
	}
	for _, name := range names {
		ref, have := declared.Ref{Kind: declared.GroupKind, Name: name}, all[name]
		p.need(acl.DescribeConfigs, acl.Group, name)
		if p.isUnreadable(have) {
			p.problem(ref, have.err)
		} else if changes := difference(have, p.want.Groups[name], !p.want.Partial); len(changes) > 0 {
			p.work.groups = append(p.work.groups, alteration{ref, changes})
			if err := p.showConfigs(ctx, p.change(Update, ref), have, changes); err != nil {
				return err
			}
		}
	}
	return nil
}
