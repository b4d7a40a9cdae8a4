package plan

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
)

// work is the changes of a plan, by the request that makes them.
type work struct {
	settings                          declared.Configs
	topicConfigs, topicResets, groups []alteration
	newTopics                         []kmsg.CreateTopicsRequestTopic
	partitions                        []kmsg.CreatePartitionsRequestTopic
	oldTopics                         []topic
	quotas                            []declared.Quota
	newACLs, oldACLs                  []client.ACL
	// A request may name a user only once, so there is one round for each of the two mechanisms.
	newCredentials, oldCredentials [2][]credential
	schemas                        *schemaWork // nil if none are declared
}

// An alteration changes some configs of a thing. nil resets one.
type alteration struct {
	of      declared.Ref
	configs declared.Configs
}

// A step makes some changes, and returns all that the cluster has refused.
type step func(context.Context, sender) error

// validated returns the steps that the cluster can validate without making them.
func (w *work) validated() []step {
	var settings []alteration
	if len(w.settings) > 0 {
		settings = []alteration{{theCluster, w.settings}}
	}
	return []step{
		inBatches(w.topicConfigs, alteration.records, sender.alterConfigs),
		inBatches(settings, alteration.records, sender.alterConfigs),
		inBatches(w.topicResets, alteration.records, sender.alterConfigs),
		inBatches(w.newTopics, recordsOfTopic, sender.createTopics),
		inBatches(w.partitions, func(t kmsg.CreatePartitionsRequestTopic) int { return int(t.Count) }, sender.createPartitions),
		inBatches(w.groups, alteration.records, sender.alterConfigs),
		inBatches(w.quotas, func(q declared.Quota) int { return len(q.Limits) }, sender.alterQuotas),
	}
}

// steps returns all steps. Schemas come before the configs that validate records by them. keeps I3, I4
func (w *work) steps() []step {
	permissions := func(acls []client.ACL) []client.ACL { return slices.DeleteFunc(slices.Clone(acls), isDenial) }
	newPermissions, oldPermissions := permissions(w.newACLs), permissions(w.oldACLs)
	return slices.Concat([]step{w.schemas.register}, w.validated(), []step{
		inBatches(append(without(w.newACLs, newPermissions), newPermissions...), oneRecord, sender.createACLs),
		inBatches(w.newCredentials[0], oneRecord, sender.alterCredentials),
		inBatches(w.newCredentials[1], oneRecord, sender.alterCredentials),
		inBatches(w.oldCredentials[0], oneRecord, sender.alterCredentials),
		inBatches(w.oldCredentials[1], oneRecord, sender.alterCredentials),
		inBatches(append(oldPermissions, without(w.oldACLs, oldPermissions)...), oneRecord, sender.deleteACLs),
		inBatches(w.oldTopics, oneRecord, sender.deleteTopics),
		w.schemas.delete,
	})
}

// validate has the cluster check the changes and the caller's right to make them. keeps I1
func (p *planner) validate(ctx context.Context) error {
	if len(p.problems) > 0 { // the cluster would repeat some
		return nil
	}
	// The cluster validates against its present defaults. So a new topic brings the planned ones along, as a changed one does anyway.
	defaults, err := p.changedDefaults(ctx)
	if err != nil {
		return err
	}
	planned := p.work
	planned.topicResets, planned.newTopics = nil, nil
	for _, t := range p.work.newTopics {
		for key, value := range defaults {
			if p.want.Topics[t.Topic].Configs[key] == nil {
				t.Configs = append(slices.Clip(t.Configs), kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: value})
			}
		}
		planned.newTopics = append(planned.newTopics, t)
	}
	for _, step := range planned.validated() {
		err := step(ctx, sender{Admin: p.admin, want: p.want, validateOnly: true})
		if refused, ok := errors.AsType[refusals](err); ok {
			p.problems = append(p.problems, refused...)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// recordsMax bounds the metadata records that one request causes. Kafka refuses more than 10,000. keeps I7
const recordsMax = 2500

func (a alteration) records() int { return len(a.configs) }

func oneRecord[T any](T) int { return 1 }

func recordsOfTopic(t kmsg.CreateTopicsRequestTopic) int {
	const usualPartitions = 10
	if t.NumPartitions < 0 {
		return 1 + usualPartitions + len(t.Configs)
	}
	return 1 + int(t.NumPartitions) + len(t.Configs)
}

// refusals are the items of a batch that the cluster has answered with an error.
type refusals []error

func (r refusals) Error() string { return declared.Join(r).Error() }

// inBatches returns a step that stops at the first batch of which anything is refused, unless it only validates.
func inBatches[T any](items []T, records func(T) int, send func(sender, context.Context, []T) (refusals, error)) step {
	return func(ctx context.Context, s sender) error {
		var all refusals
		for rest := items; len(rest) > 0 && (s.validateOnly || len(all) == 0); {
			count := 1
			for sum := records(rest[0]); count < len(rest) && sum+records(rest[count]) <= recordsMax; count++ {
				sum += records(rest[count])
			}
			refused, err := send(s, ctx, rest[:count])
			if err != nil {
				return err
			}
			all, rest = append(all, refused...), rest[count:]
			deadline.Renew(ctx)
		}
		if len(all) > 0 {
			return all
		}
		return nil
	}
}

// A sender sends the request of one batch.
type sender struct {
	*client.Admin
	want         *declared.Set
	validateOnly bool
}

// note adds the answer for an item, if that is a refusal. operation is the right that the item needs on its thing.
func (s sender) note(refused *refusals, of declared.Ref, operation string, code int16, message *string) {
	if err := client.BrokerError(code, message); err != nil {
		if of.Kind == declared.TopicKind || of.Kind == declared.GroupKind {
			operation += " on " + of.String()
		} else {
			operation += " on the cluster"
		}
		*refused = append(*refused, s.want.Problem(of, client.Needs(err, operation)))
	}
}

// answered fails unless a response has a result for each item.
func answered(results, items int) error {
	if results != items {
		return fmt.Errorf("the broker gave %d results for %d changes", results, items)
	}
	return nil
}

func (s sender) alterConfigs(ctx context.Context, batch []alteration) (refused refusals, _ error) {
	kind, req := batch[0].of.Kind, kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = s.validateOnly
	for _, a := range batch {
		resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: resources[kind].typ, ResourceName: a.of.Name}
		for key, value := range a.configs {
			c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value, Op: kmsg.IncrementalAlterConfigOpSet}
			if value == nil {
				c.Op = kmsg.IncrementalAlterConfigOpDelete
			}
			resource.Configs = append(resource.Configs, c)
		}
		req.Resources = append(req.Resources, resource)
	}
	resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](ctx, s, "incrementalAlterConfigs", req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		s.note(&refused, declared.Ref{Kind: kind, Name: r.ResourceName}, "AlterConfigs", r.ErrorCode, r.ErrorMessage)
	}
	return refused, answered(len(resp.Resources), len(batch))
}

func (s sender) createTopics(ctx context.Context, batch []kmsg.CreateTopicsRequestTopic) (refused refusals, _ error) {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics, req.TimeoutMillis, req.ValidateOnly = batch, s.TimeoutMillis(), s.validateOnly
	resp, err := client.Call[*kmsg.CreateTopicsResponse](ctx, s, "createTopics", req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		s.note(&refused, topicRef(t.Topic), "Create", t.ErrorCode, t.ErrorMessage)
	}
	return refused, answered(len(resp.Topics), len(batch))
}

func (s sender) createPartitions(ctx context.Context, batch []kmsg.CreatePartitionsRequestTopic) (refused refusals, _ error) {
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics, req.TimeoutMillis, req.ValidateOnly = batch, s.TimeoutMillis(), s.validateOnly
	resp, err := client.Call[*kmsg.CreatePartitionsResponse](ctx, s, "createPartitions", req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		s.note(&refused, topicRef(t.Topic), "Alter", t.ErrorCode, t.ErrorMessage)
	}
	return refused, answered(len(resp.Topics), len(batch))
}

// deleteTopics names their ids, so that it spares a topic that was created again since the plan.
func (s sender) deleteTopics(ctx context.Context, batch []topic) (refused refusals, _ error) {
	req, names := kmsg.NewPtrDeleteTopicsRequest(), map[[16]byte]string{}
	req.TimeoutMillis = s.TimeoutMillis()
	for _, t := range batch {
		req.Topics, names[t.TopicID] = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: t.TopicID}), t.name
	}
	resp, err := client.Call[*kmsg.DeleteTopicsResponse](ctx, s, "deleteTopics", req)
	if err != nil {
		return nil, err
	}
	for _, t := range resp.Topics {
		s.note(&refused, topicRef(names[t.TopicID]), "Delete", t.ErrorCode, t.ErrorMessage)
	}
	return refused, answered(len(resp.Topics), len(batch))
}

func (s sender) alterQuotas(ctx context.Context, batch []declared.Quota) (refused refusals, _ error) {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.ValidateOnly = s.validateOnly
	for _, q := range batch {
		req.Entries = append(req.Entries, manage.QuotaChangeOf(q.Entity, q.Limits).Request().Entries...)
	}
	resp, err := client.Call[*kmsg.AlterClientQuotasResponse](ctx, s, "alterClientQuotas", req)
	if err != nil {
		return nil, err
	}
	for _, e := range resp.Entries {
		q := declared.Quota{Entity: manage.QuotaEntity{}}
		for _, part := range e.Entity {
			q.Entity[part.Type] = part.Name
		}
		s.note(&refused, declared.Ref{Kind: declared.QuotaKind, Name: q.Name()}, "AlterConfigs", e.ErrorCode, e.ErrorMessage)
	}
	return refused, answered(len(resp.Entries), len(batch))
}

func (s sender) createACLs(ctx context.Context, batch []client.ACL) (refusals, error) {
	return nil, client.Needs(s.CreateACLs(ctx, batch), administration.String())
}

func (s sender) deleteACLs(ctx context.Context, batch []client.ACL) (refused refusals, _ error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, a := range batch {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: a.Type, ResourceName: &a.Name, ResourcePatternType: a.Pattern, Principal: &a.Principal, Host: &a.Host,
			Operation: a.Operation, PermissionType: a.Permission,
		})
	}
	resp, err := client.Call[*kmsg.DeleteACLsResponse](ctx, s, "deleteAcls", req)
	if err != nil {
		return nil, err
	}
	if err := answered(len(resp.Results), len(batch)); err != nil {
		return nil, err
	}
	for i, r := range resp.Results {
		s.note(&refused, userRef(batch[i].Principal), "Alter", r.ErrorCode, r.ErrorMessage)
	}
	return refused, nil
}

// alterCredentials deletes those that have no password. keeps I8
func (s sender) alterCredentials(ctx context.Context, batch []credential) (refusals, error) {
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, c := range batch {
		if c.password == "" {
			deletion := kmsg.AlterUserSCRAMCredentialsRequestDeletion{Name: c.user, Mechanism: manage.ScramHash(c.mechanism).Number}
			req.Deletions = append(req.Deletions, deletion)
			continue
		}
		upsertion, err := manage.Upsertion(c.user, c.mechanism, c.password, c.iterations)
		if err != nil {
			return nil, err
		}
		req.Upsertions = append(req.Upsertions, upsertion)
	}
	return nil, client.Needs(s.AlterCredentials(ctx, req), administration.String())
}
