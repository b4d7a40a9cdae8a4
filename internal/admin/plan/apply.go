package plan

import (
	"context"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/client"
)

// Ready returns what Apply lacks. A plan that is only shown can do without it.
func (p *Plan) Ready() error { return declared.Join(p.unready) }

// Apply makes the changes, including those that delete records, and waits until each broker that answers shows them. keeps I5
func (p *Plan) Apply(ctx context.Context) error {
	if err := p.Ready(); err != nil || len(p.Changes) == 0 {
		return err
	}
	for _, step := range p.work.steps() {
		if err := step(ctx, sender{Admin: p.cluster.Admin, want: p.want}); err != nil {
			return fmt.Errorf("%w\nOnly a part of the plan may be applied. Run the command again for the rest", err)
		}
	}
	if err := p.awaitBrokers(ctx); err != nil {
		return fmt.Errorf("the cluster has accepted all changes, but does not show them: %w", err)
	}
	return nil
}

func (p *Plan) awaitBrokers(ctx context.Context) error {
	ids, err := newReader(p.cluster).answeringBrokers(ctx)
	if err != nil {
		return err
	}
	isChanged := map[declared.Ref]bool{}
	for _, c := range p.Changes {
		isChanged[c.ref()] = true
	}
	changed := *p.want
	changed.Topics, changed.Users = only(changed.Topics, declared.TopicKind, isChanged), only(changed.Users, declared.UserKind, isChanged)
	changed.Groups = only(changed.Groups, declared.GroupKind, isChanged)
	for _, id := range ids {
		atBroker := p.cluster
		atBroker.Admin = client.CoordinatorAdmin(func(ctx context.Context, name string, req kmsg.Request) (kmsg.Response, error) {
			return p.cluster.Requests(ctx, name, &client.BrokerRequest{Request: req, Broker: id})
		})
		err := client.Retry{}.Do(ctx, func() error {
			rest := newPlanner(atBroker, &changed)
			rest.onlyCompares = true
			if _, err := rest.make(ctx); err != nil {
				return client.Transient(err)
			} else if len(rest.Changes) > 0 {
				return client.Transientf("%v still differs", rest.Changes[0].ref())
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("broker %d: %w", id, err)
		}
		deadline.Renew(ctx)
		changed.Subjects, changed.Compatibility = nil, "" // each node of a registry answers from its latest state
	}
	return nil
}

func only[V any](all map[string]V, kind declared.Kind, wanted map[declared.Ref]bool) map[string]V {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(name string, _ V) bool { return !wanted[declared.Ref{Kind: kind, Name: name}] })
	return some
}
