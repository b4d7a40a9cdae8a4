package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
)

// operate describes the application's group, and removes the offsets of other groups in each way that there is.
func (a *application) operate(random *rand.Rand) func() {
	var removed []string
	for n := 0; a.pause(1000); n++ {
		a.checkDescription()
		if n%2 == 0 {
			if group := fmt.Sprint("removed-", n); a.commitAndRemove(group, random) == nil {
				removed = append(removed, group)
			}
		}
	}
	return func() {
		for _, group := range removed {
			a.await("the offset of group "+group+" is gone", func() bool {
				offset, err := a.committed(a.groups().broker, group, topics[0])
				return err == nil && offset == -1
			})
		}
	}
}

// commitAndRemove gives a new group an offset. If it returns nil, that is deleted or will expire.
func (a *application) commitAndRemove(group string, random *rand.Rand) error {
	if random.IntN(3) == 0 && !*clockSteps { // a step of the clock would put the expiry off
		const lastWithRetention = 4
		resp, err := (&kmsg.OffsetCommitRequest{Group: group, Generation: -1, RetentionTimeMillis: 1000, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topics[0], Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}},
		}}).RequestWith(a.t.Context(), oldClient{a.groups(), lastWithRetention})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
	if err := a.commit(a.groups().broker, group, topics[0], 0); err != nil {
		return err
	}
	remove := a.deleteGroup
	if random.IntN(2) == 0 {
		remove = func(group string) error { return a.deleteOffset(group, topics[0]) }
	}
	if err := remove(group); err != nil {
		return err
	}
	if offset, err := a.committed(a.groups().broker, group, topics[0]); err == nil && offset != -1 {
		a.t.Errorf("SAFETY: group %s has offset %d after its deletion was acknowledged", group, offset)
	}
	return nil
}

func (a *application) deleteGroup(group string) error {
	resp, err := (&kmsg.DeleteGroupsRequest{Groups: []string{group}}).RequestWith(a.t.Context(), a.groups())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

func (a *application) deleteOffset(group, topic string) error {
	resp, err := (&kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
	}}).RequestWith(a.t.Context(), a.groups())
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// checkGroupInUseIsKept is for a settled group. During the faults, a late request could find it empty.
func (a *application) checkGroupInUseIsKept() {
	if a.deleteGroup(applicationGroup) == nil || a.deleteOffset(applicationGroup, firstInput) == nil {
		a.t.Errorf("SAFETY: offsets that members use were deleted")
	}
}

// checkDescription checks that the group is listed and described with every member that holds a lease, and with no partition twice.
func (a *application) checkDescription() {
	var described map[string][]topicPartition
	var err error
	holders := a.owners.throughout(func() { described, err = a.describeGroup() })
	if err != nil {
		return
	}
	for _, id := range holders {
		if _, ok := described[id]; !ok {
			a.t.Errorf("SAFETY: member %s holds a lease, but the group is described as %v", id, described)
		}
	}
	assigned := map[topicPartition]bool{}
	for _, partitions := range described {
		for _, tp := range partitions {
			if assigned[tp] {
				a.t.Errorf("SAFETY: %v is assigned twice in %v", tp, described)
			}
			assigned[tp] = true
		}
	}
}

// describeGroup returns the assignments by member id. Like Kafka's tools, it finds the group's type first.
func (a *application) describeGroup() (map[string][]topicPartition, error) {
	via := a.groups()
	listed, err := (&kmsg.ListGroupsRequest{}).RequestWith(a.t.Context(), via)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(listed.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return g.Group == applicationGroup })
	if i < 0 {
		return nil, kerr.GroupIDNotFound // a broker that no longer coordinates lists nothing
	}
	members, names := map[string][]topicPartition{}, []string{applicationGroup}
	switch listed.Groups[i].GroupType {
	case "consumer":
		resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: names}).RequestWith(a.t.Context(), via)
		if err != nil {
			return nil, err
		}
		for _, m := range resp.Groups[0].Members {
			members[m.MemberID] = nil
			for _, t := range m.Assignment.TopicPartitions {
				members[m.MemberID] = appendPartitions(members[m.MemberID], t.Topic, t.Partitions)
			}
		}
		return members, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	case "streams":
		resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: names}).RequestWith(a.t.Context(), via)
		if err != nil {
			return nil, err
		}
		for _, m := range resp.Groups[0].Members {
			members[m.MemberID] = tasks(m.Assignment.ActiveTasks)
		}
		return members, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
	}
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: names}).RequestWith(a.t.Context(), via)
	if err != nil {
		return nil, err
	}
	for _, m := range resp.Groups[0].Members {
		members[m.MemberID] = a.readAssignment(m.MemberAssignment)
	}
	return members, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}

// checkOpenTransaction describes and lists a transaction that has written to out and has committed an offset.
// If it has timed out, the producer has another epoch.
func (a *application) checkOpenTransaction(txn producer, out topicPartition) {
	via, list := a.transactions(), kmsg.NewPtrListTransactionsRequest()
	list.ProducerIDFilters, list.TransactionalIDPattern = []int64{txn.id}, new("member-.*")
	listed, err := list.RequestWith(a.t.Context(), via)
	if err != nil {
		return
	}
	resp, err := (&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{*txn.transaction}}).RequestWith(a.t.Context(), via)
	if err != nil || resp.TransactionStates[0].ErrorCode != 0 || resp.TransactionStates[0].ProducerEpoch != txn.epoch {
		return
	}
	described := resp.TransactionStates[0]
	var partitions []topicPartition
	for _, t := range described.Topics {
		partitions = appendPartitions(partitions, t.Topic, t.Partitions)
	}
	if described.State != "Ongoing" || !within([]topicPartition{out, {coordinator.OffsetsTopic, 0}}, partitions) {
		a.t.Errorf("SAFETY: an open transaction on %v is described as %+v", out, described)
	}
	for _, l := range listed.TransactionStates {
		if l.TransactionalID != *txn.transaction || l.TransactionState != "Ongoing" {
			a.t.Errorf("SAFETY: the open transaction of %s is listed as %+v", *txn.transaction, l)
		}
	}
}

// An oldClient sends requests in no later version than its own.
type oldClient struct {
	route
	version int16
}

type oldRequest struct {
	kmsg.Request
	version int16
}

func (r oldRequest) MaxVersion() int16 { return r.version }

func (c oldClient) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.route.Request(ctx, oldRequest{req, c.version})
}
