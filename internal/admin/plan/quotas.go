package plan

import (
	"context"
	"maps"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
)

func (p *planner) compareQuotas(ctx context.Context) error {
	if len(p.want.Quotas) == 0 {
		return nil
	}
	p.need(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	all, err := p.quotas(ctx)
	if err != nil {
		return err
	}
	for _, name := range sortedKeys(p.want.Quotas) {
		want, have := p.want.Quotas[name], all[name].Limits
		changes := maps.Clone(want.Limits)
		for key := range have {
			if _, listed := changes[key]; !listed && !p.want.Partial {
				changes[key] = nil
			}
		}
		maps.DeleteFunc(changes, func(key string, limit *float64) bool { return isSame(limit, have[key]) })
		if len(changes) == 0 {
			continue
		}
		p.work.quotas = append(p.work.quotas, declared.Quota{Entity: want.Entity, Limits: changes})
		action := Update
		if len(have) == 0 {
			action = Create
		}
		c := p.change(action, declared.Ref{Kind: declared.QuotaKind, Name: name})
		for _, key := range sortedKeys(changes) {
			v := Value{Key: declared.LimitNames[quota.Kind(key)], Old: limitText(key, have[key]), New: limitText(key, changes[key])}
			c.Values = append(c.Values, v)
			if v.New != nil && want.Entity.IsDefault() && len(c.Consequences) == 0 {
				c.causef("This limits everybody without a quota of their own.")
			}
		}
	}
	return nil
}

func limitText(key string, limit *float64) *string {
	if limit == nil {
		return nil
	}
	return new(declared.LimitWithUnit(key, *limit))
}
