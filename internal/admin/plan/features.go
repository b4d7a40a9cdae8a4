package plan

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/transfer"
)

// checkStandby refuses files that change what a mirror copies, because the mirror would undo that. A command may do so all the same.
func (p *planner) checkStandby(ctx context.Context) error {
	if p.want.Partial || len(p.Changes) == 0 || p.admin == nil {
		return nil
	}
	topics, err := p.mirroredTopics(ctx)
	if client.IsDenied(err) {
		return nil
	}
	for _, c := range p.Changes {
		topic := c.Name
		if (c.Kind == declared.SubjectKind || c.Kind == declared.RegistryKind) && p.work.schemas.IsBuiltIn() {
			topic = schemaregistry.Topic
		} else if c.Kind != declared.TopicKind {
			continue
		}
		if topics[topic].Mirror.State.IsCopy() {
			p.problemf(c.ref(), "a mirror copies it from another cluster: apply the files there")
		}
	}
	return err
}

// mirroredTopics sends its request of Quire's own only to a cluster whose configs show that it has had a mirror.
func (p *planner) mirroredTopics(ctx context.Context) (map[string]private.BackupTopic, error) {
	described, err := p.configs(ctx, declared.ClusterKind, []string{""})
	if err != nil {
		return nil, err
	}
	isOfMirror := func(key string) bool { return strings.HasPrefix(key, metadata.MirrorPrefix) }
	if !slices.ContainsFunc(sortedKeys(described[""].own()), isOfMirror) {
		return nil, described[""].err
	}
	direct, closePool, err := p.admin.Direct()
	if err != nil {
		return nil, err
	}
	defer closePool()
	return (&transfer.Cluster{Direct: direct}).Describe(ctx, transfer.AnyAddress)
}

// noteEndedChecks names the topics that stop refusing records, which a file does by merely omitting a config.
func (p *planner) noteEndedChecks(context.Context) error {
	for _, c := range p.Changes {
		if c.Kind == declared.TopicKind && !p.want.Partial && slices.ContainsFunc(c.Values, endsCheck) {
			c.causef("Topic %s will accept records that its schema validation refuses now.", c.Name)
		}
	}
	return nil
}

func endsCheck(v Value) bool {
	refuses := func(value *string) bool {
		text := strings.TrimSpace(*cmp.Or(value, &v.Default))
		if slices.Contains(config.DataValidationKeys, v.Key) {
			return strings.EqualFold(text, config.RefuseData)
		}
		return strings.HasSuffix(v.Key, ".schema.validation") && metadata.IsTrue(text)
	}
	return refuses(v.Old) && !refuses(v.New)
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
