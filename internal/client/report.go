package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/units"
)

// BeginReport follows Probe in a short command that only reads, and that prefers a partial answer to a wait.
// It finds the brokers that do not answer, which the methods in this file then leave out.
func (a *Admin) BeginReport(ctx context.Context) error {
	known := a.silence.known()
	if len(known) < 2 {
		return nil
	}
	silent := a.SilentBrokers(ctx, slices.Collect(maps.Keys(known)))
	if len(silent) == 0 || len(silent) == len(known) { // one has just answered Probe, so they are only slow
		return nil
	}
	brokers, err := a.Brokers(ctx)
	for _, b := range brokers { // a broker that was fenced meanwhile leads nothing
		if slices.Contains(silent, b.NodeID) {
			a.silent = append(a.silent, b.NodeID)
		}
	}
	slices.Sort(a.silent)
	return err
}

// An Outage is what makes a cluster's metadata untrue.
type Outage struct {
	// Silent are brokers that do not answer. Until a controller fences them, they stay leaders and members of ISRs.
	Silent []int32
	// NoController is false also if the user may not ask.
	NoController bool
}

// FindOutage asks some brokers, and the active controller, whether they answer. It does not retry.
func (a *Admin) FindOutage(ctx context.Context, brokers []int32) (o Outage) {
	var asking sync.WaitGroup
	asking.Go(func() { o.Silent = a.SilentBrokers(ctx, brokers) })
	asking.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, min(silenceMax, deadline.Left(ctx)/2))
		defer cancel()
		err := a.askController(ctx)
		o.NoController = errors.Is(err, kerr.RequestTimedOut) || (err != nil && ctx.Err() != nil)
	})
	asking.Wait()
	return o
}

// askController has its own client, because a request that waits for a controller holds up all later ones on its connection.
func (a *Admin) askController(ctx context.Context) error {
	cl, err := kgo.NewClient(a.Client.Opts()...)
	if err != nil {
		return err
	}
	defer cl.Close()
	_, broker, err := firstAnswer(ctx, cl.SeedBrokers(), ConnectTimeout)
	if err != nil {
		return err
	}
	resp, err := quorumRequest().RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// ReachableGroups lists the groups of the brokers that answered BeginReport. missing says why there may be others.
func (a *Admin) ReachableGroups(ctx context.Context) (groups []kmsg.ListGroupsResponseGroup, missing, err error) {
	if len(a.silent) == 0 {
		if groups, err = a.ListGroups(ctx, kmsg.NewPtrListGroupsRequest()); err != nil {
			return nil, nil, err
		}
		return groups, a.checkGroupsAreLed(ctx), nil
	}
	v, err := a.View(ctx, offsetsTopic)
	if err != nil {
		return nil, nil, err
	}
	for _, id := range a.silent {
		missing = errors.Join(missing, fmt.Errorf("%s does not answer, so the groups that it coordinates are unknown", a.brokerName(id)))
	}
	for id := range v.Brokers {
		if slices.Contains(a.silent, id) {
			continue
		}
		own, err := a.listGroups(ctx, &BrokerRequest{kmsg.NewPtrListGroupsRequest(), id})
		if err != nil {
			missing = errors.Join(missing, fmt.Errorf("the groups of broker %d are unknown: %w", id, err))
		}
		groups = append(groups, own...)
	}
	return groups, missing, nil
}

// checkGroupsAreLed fails if a partition of the offsets topic has no leader, as far as the user may describe that topic.
func (a *Admin) checkGroupsAreLed(ctx context.Context) error {
	v, err := a.View(ctx, offsetsTopic)
	if err != nil {
		return err
	}
	var offline int64
	for _, t := range v.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if err != nil && !Is(err, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed) {
			return fmt.Errorf("describing %s: %w", offsetsTopic, err)
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				offline++
			}
		}
	}
	if offline > 0 {
		const text = "the groups in %s of %s are unknown, because no broker leads them; start the brokers that are down"
		return NewError(kerr.CoordinatorNotAvailable, text, units.Count(offline, "partition"), offsetsTopic)
	}
	return nil
}

// CheckCoordinator fails at once if a group has no coordinator, or one that did not answer BeginReport.
func (a *Admin) CheckCoordinator(ctx context.Context, group string) error {
	once := Requests(func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		return a.askWhoAnswers(ctx, req)
	})
	c, err := once.FindCoordinator(ctx, "findCoordinator", group)
	switch {
	case Is(err, kerr.CoordinatorNotAvailable):
		return NewError(err, "group %s has no coordinator; start the brokers that are down", group)
	case err == nil && slices.Contains(a.silent, c.ID):
		return fmt.Errorf("the coordinator of group %s, %s, does not answer", group, a.brokerName(c.ID))
	}
	return err
}

// namedMax bounds the partitions that an error names for one cause.
const namedMax = 10

// ReachablePartitions returns the partitions whose leader can be asked. Its error names the others, apart from those of
// topics that do not exist or that the user may not describe.
func (a *Admin) ReachablePartitions(ctx context.Context, all []TopicPartition) (reachable []TopicPartition, _ error) {
	if len(all) == 0 {
		return nil, nil
	}
	v, err := a.View(ctx, TopicsOf(all)...)
	if err != nil {
		return nil, err
	}
	byCause := map[string][]string{}
	for _, p := range all {
		t := v.Topics[p.Topic]
		if t == nil || p.Partition < 0 || int(p.Partition) >= len(t.Partitions) {
			continue
		}
		var cause string
		switch leader := t.Partitions[p.Partition].Leader; {
		case leader < 0:
			cause = "there is no leader"
		case slices.Contains(a.silent, leader):
			cause = "the leader, " + a.brokerName(leader) + ", does not answer"
		default:
			reachable = append(reachable, p)
			continue
		}
		byCause[cause] = append(byCause[cause], p.String())
	}
	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		names := byCause[cause]
		if len(names) > namedMax {
			names = append(names[:namedMax], fmt.Sprintf("and %d more", len(names)-namedMax))
		}
		err = errors.Join(err, fmt.Errorf("the offsets of %s are unknown: %s", strings.Join(names, ", "), cause))
	}
	return reachable, err
}
