package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// Run carries out the plan. Each step can be repeated, so after a failure a new plan continues where this one stopped.
func (p *Plan) Run(ctx context.Context) error {
	steps := []func(context.Context) error{p.deleteStale, p.createTopics, p.claim, p.storeOriginals, p.updateConfigs, p.copyRecords}
	if !p.options.KeepClosed {
		// Group offsets come before seal. If a group has members and the step fails, a newer backup can still continue the topics.
		steps = append(steps, p.commitOffsets, p.seal, p.restoreResources, p.restoreSecurity, p.open)
	}
	for _, step := range steps {
		if err := p.cluster.Retry(ctx, func() int64 { return p.progress }, func() error { return step(ctx) }); err != nil {
			return err
		}
	}
	return nil
}

// deleteStale deletes the closed topics that cannot be continued.
func (p *Plan) deleteStale(ctx context.Context) error {
	for _, t := range p.Topics {
		if t.Action != RestartTopic {
			continue
		}
		existing, err := p.describe(ctx)
		if err != nil {
			return err
		}
		e := existing[t.Name]
		if e.ID != t.staleID { // it is already deleted
			continue
		}
		if e.Origin == nil {
			return fmt.Errorf("topic %s was opened meanwhile", t.Name)
		}
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 20000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: t.staleID}}}
		resp, err := client.AskAny[*kmsg.DeleteTopicsResponse](ctx, p.cluster.Direct, req)
		for i := 0; err == nil && i < len(resp.Topics); i++ {
			err = transfer.ResponseError(resp.Topics[i].ErrorCode, resp.Topics[i].ErrorMessage,
				"deleting the unfinished copy of topic %s", t.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describe returns the cluster's topics. It fails unless all live brokers agree on the id and origin of each topic in the plan.
func (p *Plan) describe(ctx context.Context) (topics map[string]private.BackupTopic, _ error) {
	v, err := p.cluster.View(ctx)
	if err != nil {
		return nil, err
	}
	for _, address := range v.Addresses() {
		described, err := p.cluster.Describe(ctx, address)
		if err != nil {
			return nil, err
		}
		for _, t := range p.Topics {
			a, b := described[t.Name], topics[t.Name]
			agree := a.ID == b.ID && originText(a) == originText(b)
			if topics != nil && !agree {
				return nil, client.Transientf("the brokers disagree on topic %s", t.Name)
			}
		}
		topics = described
	}
	return topics, nil
}

// createTopics creates the topics that do not exist yet, closed to clients, and stores their ids.
func (p *Plan) createTopics(ctx context.Context) error {
	missing := map[string]*Target{}
	for _, t := range p.Topics {
		if t.id == [16]byte{} {
			missing[t.Name] = t
		}
	}
	targets := slices.SortedFunc(maps.Values(missing), func(a, b *Target) int { return cmp.Compare(a.Name, b.Name) })
	err := p.forEachCreateRequest(targets, func(req *kmsg.CreateTopicsRequest) error {
		resp, err := client.AskAny[*kmsg.CreateTopicsResponse](ctx, p.cluster.Direct, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Topics {
			if t := missing[r.Topic]; t != nil && r.ErrorCode == 0 {
				t.id = r.TopicID
				delete(missing, r.Topic)
				p.progress++
			} else if r.ErrorCode != kerr.TopicAlreadyExists.Code {
				err = cmp.Or(err, transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "creating topic %s", r.Topic))
			}
		}
		return err
	})
	if err != nil || len(missing) == 0 {
		return err
	}
	existing, err := p.describe(ctx) // an earlier request, whose response was lost, may have created the missing topics
	if err != nil {
		return err
	}
	for name, t := range missing {
		switch e, exists := existing[name]; {
		case !exists || e.ID == t.staleID:
			return client.Transientf("topic %s is not in the metadata yet", name)
		case e.Origin == nil || *e.Origin != t.origin.String():
			return fmt.Errorf("somebody else created topic %s meanwhile: a client may have, with auto.create.topics.enable", name)
		default:
			t.id = e.ID
		}
	}
	return nil
}

// claim sets the origin of every topic to this plan's, after which the brokers refuse the writes of an older restore.
// It returns a transient error until all brokers have the new origins.
func (p *Plan) claim(ctx context.Context) error {
	existing, err := p.describe(ctx)
	if err != nil {
		return err
	}
	changes := map[string]*string{}
	for _, t := range p.Topics {
		switch e := existing[t.Name]; {
		case e.ID != t.id:
			return client.Transientf("topic %s is deleted, or not in the metadata yet", t.Name)
		case e.Origin == nil:
			return fmt.Errorf("topic %s was opened meanwhile", t.Name)
		case *e.Origin == t.origin.String():
		case *e.Origin != t.previousOrigin:
			return fmt.Errorf("another restore has taken topic %s", t.Name)
		case len(changes) < transfer.ItemsPerRequest:
			changes[metadata.RestoreKey(t.id)] = new(t.origin.String())
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return cmp.Or(p.cluster.SetState(ctx, changes), client.Transientf("the brokers have not seen the restore's claim yet"))
}

// updateConfigs gives continued topics the configs of this plan.
func (p *Plan) updateConfigs(ctx context.Context) error {
	continued := slices.DeleteFunc(slices.Clone(p.Topics), func(t *Target) bool { return t.Action != ContinueTopic })
	for targets := range slices.Chunk(continued, 100) {
		req := &kmsg.AlterConfigsRequest{}
		for _, t := range targets {
			r := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.Name}
			for key, value := range t.configs {
				r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: &value})
			}
			req.Resources = append(req.Resources, r)
		}
		resp, err := client.AskAny[*kmsg.AlterConfigsResponse](ctx, p.cluster.Direct, req)
		for i := 0; err == nil && i < len(resp.Resources); i++ {
			r := resp.Resources[i]
			err = transfer.ResponseError(r.ErrorCode, r.ErrorMessage, "setting the configs of topic %s", r.ResourceName)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// seal aborts the transactions that were open at the backup's point. From here on no other backup can continue the topics.
func (p *Plan) seal(ctx context.Context) error {
	for _, t := range p.Topics {
		if !t.origin.sealed {
			t.previousOrigin = t.origin.String()
			t.origin.sealed = true
		}
	}
	if err := p.claim(ctx); err != nil {
		return err
	}
	sinks, err := p.sinks(ctx)
	if err != nil {
		return err
	}
	var writes []transfer.Write
	for _, s := range sinks {
		if len(s.Extents) > 0 {
			s.to.End = s.End
		}
		writes = append(writes, transfer.Write{To: &s.to, Seal: true, Start: s.Start})
	}
	err = p.cluster.Send(ctx, p.limit, writes)
	if errors.Is(err, kerr.OffsetNotAvailable) { // an unclean election or a power cut has lost records
		return cmp.Or(p.copyRecords(ctx), err)
	}
	return err
}

// commitOffsets restores the offsets of the groups. A retry continues with the group that failed.
func (p *Plan) commitOffsets(ctx context.Context) error {
	for ; p.groupsCommitted < len(p.Groups); p.groupsCommitted++ {
		err := p.cluster.SetOffsets(ctx, p.Groups[p.groupsCommitted], "")
		if errors.Is(err, transfer.ErrHasMembers) {
			return fmt.Errorf("%w: stop them and run the command again, or add --no-groups", err)
		}
		if err != nil {
			return err
		}
		p.progress++
	}
	return nil
}

// open opens the topics to clients by removing their origins. It returns a transient error until every live broker has seen that.
func (p *Plan) open(ctx context.Context) error {
	const topicsAtOnce = 9000 // below the controller's limit of records for one change
	existing, err := p.describe(ctx)
	if err != nil {
		return err
	}
	changes := map[string]*string{}
	for _, t := range p.Topics {
		e := existing[t.Name]
		closed := e.Origin != nil
		claimedByOther := closed && *e.Origin != t.origin.String()
		if e.ID != t.id || claimedByOther {
			return fmt.Errorf("topic %s was deleted, or another restore has taken it", t.Name)
		}
		if closed && len(changes) < topicsAtOnce {
			changes[metadata.RestoreKey(t.id)] = nil
		}
	}
	if len(changes) == 0 {
		return nil
	}
	return cmp.Or(p.cluster.SetState(ctx, changes), client.Transientf("the brokers have not opened the topics yet"))
}
