package plan

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// checkStandby refuses files that change what a mirror copies, because the mirror would undo that. A command may do so all the same.
func (p *planner) checkStandby(ctx context.Context) error {
	if p.want.Partial || len(p.Changes) == 0 || p.admin == nil {
		return nil
	}
	described, err := p.configs(ctx, declared.ClusterKind, []string{""})
	if err != nil || client.IsDenied(described[""].err) {
		return err
	}
	state := described[""].own()
	isCopy := func(id [16]byte) bool {
		text := state[metadata.MirrorKey(id)]
		return text != nil && metadata.ParseMirror(*text).State == private.Mirroring
	}
	const refusal = "a mirror copies it from another cluster: apply the files there"
	for _, t := range p.existing {
		if p.changed[topicRef(t.name)] != nil && isCopy(t.TopicID) {
			p.problemf(topicRef(t.name), refusal)
		}
	}
	isSchema := func(c *Change) bool { return c.Kind == declared.SubjectKind || c.Kind == declared.RegistryKind }
	if i := slices.IndexFunc(p.Changes, isSchema); i >= 0 && p.work.schemas.IsBuiltIn() {
		topics, err := p.topics(ctx, []string{schemaregistry.Topic})
		if err != nil {
			return err
		}
		if isCopy(topics[schemaregistry.Topic].TopicID) {
			p.problemf(p.Changes[i].ref(), refusal)
		}
	}
	return described[""].err
}

// noteDemands names the topics that begin to validate records by a subject which is neither declared nor registered.
// The commands that change a topic warn of that themselves.
func (p *planner) noteDemands(ctx context.Context) error {
	for _, c := range p.Changes {
		changesValidation := slices.ContainsFunc(c.Values, func(v Value) bool { return strings.HasPrefix(v.Key, "confluent.") })
		if c.Kind != declared.TopicKind || !changesValidation || p.want.Partial {
			continue
		}
		configs := map[string]string{}
		for key, value := range setOnly(p.want.Topics[c.Name].Configs) {
			configs[key] = *value
		}
		demands := slices.DeleteFunc(schemaregistry.Demands(c.Name, configs), func(d schemaregistry.Demand) bool {
			for name, s := range p.want.Subjects {
				if len(s.Versions) > 0 && d.MayUse(name) {
					return true
				}
			}
			return false
		})
		c.Consequences = append(c.Consequences, schemaregistry.Warnings(ctx, demands, func() (*sr.Client, error) {
			r, err := openRegistry(ctx, p.cluster)
			if r == nil {
				return nil, err
			}
			return r.api, err
		})...)
	}
	return nil
}
