package group

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// This file has the differences from Kafka that the oracle allows.
// Mostly, a client does not send the request that would show one. Where a timer or a downgrade shows one, the sequence ends.
// docs/reference/differences-from-kafka.md has those that an application can meet. In a downgrade, the last member of the consumer
// protocol leaves a group, and in an upgrade the first one joins. These are the others:
//
//   - After a downgrade, the members keep their partitions, and rebalance if those are not their targets, also after a load.
//     Kafka can keep an incomplete assignment, and forgets the rebalance at a load. The new leader has the lowest member id.
//   - After a downgrade, a SyncGroup for another of the member's protocols gets REBALANCE_IN_PROGRESS, because Kafka's
//     INCONSISTENT_GROUP_PROTOCOL ends Java's consumer. A static member that causes a downgrade gets the real generation, not 0.
//   - A downgrade cancels the rebalance timeouts, and a classic member's JoinGroup the one that a load started for it.
//     Kafka's keep running, and can remove a live member.
//   - The delay of the first rebalance ends when all members leave. Only a member that joins during that delay extends it.
//   - Kafka answers UNKNOWN_SERVER_ERROR to an unparsable subscription in a consumer group (INCONSISTENT_GROUP_PROTOCOL here),
//     to an OffsetFetch with an epoch but no member id (UNKNOWN_MEMBER_ID), and to an upgrade in the first rebalance (KAFKA-21467).
//   - The SyncGroup of a static member's new instance counts for the old one's, for which Kafka waits and then rebalances.
//     The new instance's topics are protected from the deletion of offsets at once, and in Kafka from the next generation.
//   - A waiting SyncGroup of a removed member gets UNKNOWN_MEMBER_ID. Kafka never responds.
//   - A SyncGroup to a stable group renews the session, as a heartbeat does.
//   - After a load, a classic member of a consumer group keeps its own session timeout, where Kafka gives it the group's.
//     A static member that left while it was revoking may return within its session timeout, not its rebalance timeout.
//   - A group that never had members is deleted with its last offset, and a new group is kept while its first member fetches
//     its id. Kafka can delete either at its next check for expired offsets.
//   - From Kafka 4.4.1: an upgrade drops second owners (KAFKA-21684), and SyncGroup accepts the protocol from before it
//     (KAFKA-21719). During a load, SyncGroup gets REBALANCE_IN_PROGRESS (KAFKA-21468). A JoinGroup with an unknown member id
//     leaves an empty consumer group alone (KAFKA-21646).

const metLongSequence = "30 equal steps"

// Kafka 4.4.1 has these changes too.
const (
	metRebalanceDescribed = "KAFKA-21648: a rebalancing group is described without assignments"
	metInterruptedUpgrade = "KAFKA-21645: an upgrade after a generation that got no assignment"
	metUnsettledUpgrade   = "KAFKA-21647, KAFKA-21649: an upgrade with a partition that is being revoked or does not exist"
	metTopicsChanged      = "KAFKA-21458: a classic member's heartbeat after a consumer group's topics changed"
)

var oracleBounds = seeds.Bounds{
	metLongSequence: seeds.AtLeast(0.5),

	"an upgrade during the first rebalance":                       seeds.AtMost(0.42),
	"the last member leaves during the first rebalance":           seeds.AtMost(0.22),
	"a static member rejoins with its own id":                     seeds.AtMost(0.31),
	"a classic member's heartbeat while an assignment is due":     seeds.AtMost(0.24),
	"a classic member of a consumer group is silent after a load": seeds.AtMost(0.1),
	"a static member is replaced before its SyncGroup":            seeds.AtMost(0.02),
	"retention is checked while a first member fetches its id":    seeds.AtMost(0.14),
	"a member is removed while its SyncGroup waits":               seeds.AtMost(0.03),
	"a downgrade before the members have their targets":           seeds.AtMost(0.14),
	"a JoinGroup with a member id to an empty consumer group":     seeds.AtMost(0.07),
	"a static member upgrades a group without a full assignment":  seeds.AtMost(0.06),
	"a static member is replaced with other topics":               seeds.AtMost(0.07),
	"a group that never had members loses its last offset":        seeds.AtMost(0.01),
	"Kafka gets a pattern as topic names":                         seeds.AtMost(0.7),
	"a load while a classic member is revoking":                   seeds.AtMost(0.02),
	"a load before the rebalance of a downgrade":                  seeds.AtMost(0.01),
	"a load after a static member left while it was revoking":     seeds.AtMost(0.01),
	"a SyncGroup to a stable group renews the session":            seeds.AtMost(0.25),
	"an upgrade within the rebalance timeout of a downgrade":      seeds.AtMost(0.02),

	metRebalanceDescribed: seeds.AtMost(0.4),
	metInterruptedUpgrade: seeds.AtMost(0.03),
	metUnsettledUpgrade:   seeds.AtMost(0.03),
	metTopicsChanged:      seeds.AtMost(0.09),
}

// allow counts an exception if it applies, and returns whether it does.
func (o *oracleRun) allow(name string, applies bool) bool {
	if applies {
		o.exceptions[name]++
	}
	return applies
}

func (c *oracleClient) consumerJoinDiffers() bool {
	upgradeDiffers := c.o.upgradeInFirstRebalance() || c.o.upgradeSoonAfterDowngrade() || c.staticUpgradeWithoutFullAssignment()
	return upgradeDiffers || c.o.upgradeAfterInterruptedRebalance() || c.o.upgradeWithUnsettledPartitions() || c.staticRejoinWithOwnID()
}

// hideStaleAssignments takes the assignments out of Kafka's description of a classic group that is rebalancing.
func (o *oracleRun) hideStaleAssignments(resp kmsg.Response) {
	r, describes := resp.(*kmsg.DescribeGroupsResponse)
	if !describes || r.Groups[0].State == "Stable" {
		return
	}
	for i, m := range r.Groups[0].Members {
		if o.allow(metRebalanceDescribed, len(m.MemberAssignment) > 0) {
			r.Groups[0].Members[i].MemberAssignment = nil
		}
	}
}

// upgradeAfterInterruptedRebalance reports whether members have assignments from before a generation that ended without its own.
func (o *oracleRun) upgradeAfterInterruptedRebalance() bool {
	v := o.classicGroup()
	if !slices.ContainsFunc(v.Members, func(m kmeta.ClassicMember) bool { return len(o.classicAssignment(m.Assignment)) > 0 }) {
		return false
	}
	ended := v.Generation
	if o.s.DescribeGroup(o.now, oracleGroup, 6).State == "CompletingRebalance" {
		ended--
	}
	assigned := o.last(&kmeta.GroupMetadataKey{Group: oracleGroup}).(*kmeta.GroupMetadataValue).Generation
	return o.allow(metInterruptedUpgrade, ended > assigned)
}

// upgradeWithUnsettledPartitions reports whether a member of a classic group has reported a partition that is in no assignment,
// or is assigned one that its topic no longer has.
func (o *oracleRun) upgradeWithUnsettledPartitions() bool {
	assigned, reported := partitions{}, partitions{}
	for _, m := range o.classicGroup().Members {
		for topic, numbers := range o.classicAssignment(m.Assignment) {
			assigned.add(topic, numbers...)
		}
		s, _, err := kmeta.ReadSubscription(m.Subscription)
		o.must(err)
		for _, t := range s.OwnedPartitions {
			reported.add(t.Topic, t.Partitions...)
		}
	}
	unsettled := false
	for t := range o.image.Topics() {
		gone := func(p int32) bool { return int(p) >= len(t.Partitions) }
		revoked := func(p int32) bool { return !gone(p) && !slices.Contains(assigned[t.Name], p) }
		unsettled = unsettled || slices.ContainsFunc(assigned[t.Name], gone) || slices.ContainsFunc(reported[t.Name], revoked)
	}
	return o.allow(metUnsettledUpgrade, unsettled)
}

// heartbeatAfterTopicsChanged reports whether the client is in a consumer group whose epoch is older than one of its topics.
func (c *oracleClient) heartbeatAfterTopicsChanged() bool {
	o := c.o
	if m := o.consumerMember(c.id); m == nil || m.MemberEpoch != c.epoch {
		return false
	}
	topics := map[string]*metadata.Topic{}
	for _, m := range o.consumerGroup().Members {
		names := m.SubscribedTopics
		if pattern := core.Text(m.SubscribedTopicRegex); pattern != "" {
			key := &kmeta.ConsumerGroupRegularExpressionKey{GroupID: oracleGroup, RegularExpression: pattern}
			names = o.last(key).(*kmeta.ConsumerGroupRegularExpressionValue).Topics
		}
		for _, name := range names {
			if t := o.image.Topic(name); t != nil {
				topics[name] = t
			}
		}
	}
	recorded := o.last(&kmeta.ConsumerGroupMetadataKey{GroupID: oracleGroup}).(*kmeta.ConsumerGroupMetadataValue)
	return o.allow(metTopicsChanged, core.TopicsHash(topics) != recorded.MetadataHash)
}

// firstRebalanceMembers are the members of a classic group that has no protocol yet.
func (o *oracleRun) firstRebalanceMembers() []kmeta.ClassicMember {
	if v := o.classicGroup(); v.Protocol == nil {
		return v.Members
	}
	return nil
}

func (o *oracleRun) upgradeInFirstRebalance() bool {
	return o.allow("an upgrade during the first rebalance", len(o.firstRebalanceMembers()) > 0)
}

func (o *oracleRun) lastLeaveInFirstRebalance() bool {
	return o.allow("the last member leaves during the first rebalance", len(o.firstRebalanceMembers()) == 1)
}

func (c *oracleClient) staticRejoinWithOwnID() bool {
	m := c.o.consumerMember(c.id)
	return c.o.allow("a static member rejoins with its own id", c.instance != nil && m != nil && m.MemberEpoch != core.StaticLeaveEpoch)
}

func (c *oracleClient) heartbeatWhileAssignmentIsDue() bool {
	g, m := c.o.consumerGroup(), c.o.consumerMember(c.id)
	current := m != nil && m.MemberEpoch == g.AssignmentEpoch && m.MemberEpoch == c.epoch
	return c.o.allow("a classic member's heartbeat while an assignment is due", current && g.Epoch > g.AssignmentEpoch)
}

// classicSessionsAfterLoad notes when the sessions end that a reload starts for the classic members of a consumer group.
func (o *oracleRun) classicSessionsAfterLoad() {
	o.loadedSessions = map[string]time.Time{}
	for _, m := range o.consumerGroup().Members {
		if m.MemberType == 0 {
			o.loadedSessions[m.MemberID] = o.now.Add(oracleSessionMs * time.Millisecond)
		}
	}
}

// classicSessionEndsAfterLoad reports whether such a session may have ended in this step.
func (o *oracleRun) classicSessionEndsAfterLoad() bool {
	return o.allow("a classic member of a consumer group is silent after a load", slices.ContainsFunc(o.events, func(e Event) bool {
		end, loaded := o.loadedSessions[e.Member]
		endsNow := loaded && !end.After(o.now) && !end.Before(o.start.Add(o.step.at))
		return e.Kind == core.EventTimedOut && endsNow
	}))
}

func (o *oracleRun) consumerMember(id string) *kmsg.ConsumerGroupDescribeResponseGroupMember {
	for _, m := range o.consumerGroup().Members {
		if m.MemberID == id {
			return &m
		}
	}
	return nil
}

// staticJoinBeforeSync reports whether the client would replace a member of a stable group that has not sent its SyncGroup.
func (c *oracleClient) staticJoinBeforeSync() bool {
	o := c.o
	replaces := c.id == "" && c.replacedClassicMember() != nil && o.classicGroupIsStable()
	return o.allow("a static member is replaced before its SyncGroup", replaces && o.synced[*c.instance] != o.classicGroup().Generation)
}

func (o *oracleRun) expiryWithOnlyPendingMembers() bool {
	g := o.s.groups[oracleGroup]
	onlyPending := g != nil && g.classic != nil && !g.classic.Active() && !g.classic.Empty()
	return o.allow("retention is checked while a first member fetches its id", onlyPending)
}

// syncOfRemovedMember reports whether a response ends a SyncGroup that was waiting when its member was removed.
func (o *oracleRun) syncOfRemovedMember(resp kmsg.Response, waited bool) bool {
	r, isSync := resp.(*kmsg.SyncGroupResponse)
	return o.allow("a member is removed while its SyncGroup waits", isSync && waited && r.ErrorCode == kerr.UnknownMemberID.Code)
}

// downgradeBeforeTarget reports whether this step downgraded a group in which a remaining member did not have its target,
// or if a static member's JoinGroup did so while a rebalance was due. before is the consumer group.
func (o *oracleRun) downgradeBeforeTarget(before kmsg.ConsumerGroupDescribeResponseGroup) bool {
	after := o.classicGroup().Members
	if len(before.Members) == 0 || len(after) == 0 {
		return false
	}
	targets := map[string]partitions{}
	for _, m := range before.Members {
		targets[m.MemberID] = describedAssignment(m.TargetAssignment)
	}
	return o.allow("a downgrade before the members have their targets", slices.ContainsFunc(after, func(m kmeta.ClassicMember) bool {
		target, remains := targets[m.MemberID]
		if !remains {
			return !o.classicGroupIsStable() || before.Epoch > before.AssignmentEpoch
		}
		return !maps.EqualFunc(target, o.classicAssignment(m.Assignment), slices.Equal)
	}))
}

func (c *oracleClient) joinEmptyConsumerGroupWithID() bool {
	return c.o.allow("a JoinGroup with a member id to an empty consumer group", c.id != "" && c.o.consumerGroup().State == "Empty")
}

// staticUpgradeWithoutFullAssignment reports whether the client would replace a member of a classic group that is rebalancing,
// or whose members do not have exactly the partitions of their topics. Any other upgrade computes a new assignment in Kafka too.
func (c *oracleClient) staticUpgradeWithoutFullAssignment() bool {
	o := c.o
	if c.replacedClassicMember() == nil {
		return false
	}
	assigned, subscribed := partitions{}, partitions{}
	for _, m := range o.classicGroup().Members {
		for topic, numbers := range o.classicAssignment(m.Assignment) {
			if o.image.Topic(topic) != nil {
				assigned.add(topic, numbers...)
			}
		}
		for _, topic := range o.subscription(m.Subscription) {
			if t := o.image.Topic(topic); t != nil {
				subscribed[topic] = assignment.All([]*metadata.Topic{t})[0].Numbers()
			}
		}
	}
	full := o.classicGroupIsStable() && maps.EqualFunc(assigned, subscribed, slices.Equal)
	return o.allow("a static member upgrades a group without a full assignment", !full)
}

// replacedClassicMember is the member of a classic group that has the client's instance id, or nil.
func (c *oracleClient) replacedClassicMember() *kmeta.ClassicMember {
	for _, m := range c.o.classicGroup().Members {
		if c.instance != nil && core.SameText(m.GroupInstanceID, c.instance) {
			return &m
		}
	}
	return nil
}

func (o *oracleRun) classicGroupIsStable() bool {
	return o.s.DescribeGroup(o.now, oracleGroup, 6).State == "Stable"
}

// staticJoinWithOtherTopics reports whether the client would replace a member of a stable classic group and change its topics.
func (c *oracleClient) staticJoinWithOtherTopics() bool {
	m := c.replacedClassicMember()
	replaces := c.id == "" && m != nil && c.o.classicGroupIsStable()
	return c.o.allow("a static member is replaced with other topics", replaces && !slices.Equal(c.o.subscription(m.Subscription), c.topics))
}

// dropGroupWithoutOffsets has Kafka check retention if Quire has dropped a group that had only offsets.
func (o *oracleRun) dropGroupWithoutOffsets(hadOnlyOffsets bool) {
	if o.allow("a group that never had members loses its last offset", hadOnlyOffsets && o.s.groups[oracleGroup] == nil) {
		o.tellKafka("expire")
	}
}

// patternAsNames returns the heartbeat for Kafka, which resolves patterns at other times. It names the topics that the client's pattern
// matches now, and the pattern itself so that a new pattern is a new subscription.
func (c *oracleClient) patternAsNames(req kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatRequest {
	pattern := core.Text(req.SubscribedTopicRegex)
	if m := c.o.consumerMember(c.id); m != nil && req.SubscribedTopicRegex == nil {
		pattern = core.Text(m.SubscribedTopicRegex)
	}
	req.SubscribedTopicRegex = nil
	if c.o.allow("Kafka gets a pattern as topic names", pattern != "") {
		missing := func(topic string) bool { return c.o.image.Topic(topic) == nil }
		req.SubscribedTopicNames = append(slices.DeleteFunc(strings.Split(pattern, "|"), missing), pattern)
	}
	return &req
}

// noteStaticLeave remembers whether the client has partitions to revoke as it leaves for a while.
func (c *oracleClient) noteStaticLeave() {
	if c.o.consumerMember(c.id) != nil && c.o.isRevoking(c.id) {
		c.o.leftRevoking[c.id] = true
	}
}

func (o *oracleRun) isRevoking(id string) bool {
	const unrevoked = 1
	v := o.last(&kmeta.ConsumerGroupCurrentMemberAssignmentKey{GroupID: oracleGroup, MemberID: id})
	return v.(*kmeta.ConsumerGroupCurrentMemberAssignmentValue).State == unrevoked
}

func (o *oracleRun) loadWhileClassicMemberRevokes() bool {
	revokes := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return m.MemberType == 0 && o.isRevoking(m.MemberID)
	}
	return o.allow("a load while a classic member is revoking", slices.ContainsFunc(o.consumerGroup().Members, revokes))
}

func (o *oracleRun) loadBeforeRebalanceOfDowngrade() bool {
	v, _ := o.last(&kmeta.GroupMetadataKey{Group: oracleGroup}).(*kmeta.GroupMetadataValue)
	return o.allow("a load before the rebalance of a downgrade", v != nil && len(v.Members) > 0 && v.Leader == nil)
}

// forgetNewcomers keeps Kafka from prolonging a first rebalance for a member that came in an earlier one.
func (o *oracleRun) forgetNewcomers() {
	if len(o.classicGroup().Members) == 0 {
		o.tellKafka("forget-newcomers")
	}
}

func (o *oracleRun) loadAfterStaticLeaveWhileRevoking() bool {
	away := func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return m.MemberEpoch == core.StaticLeaveEpoch && o.leftRevoking[m.MemberID]
	}
	return o.allow("a load after a static member left while it was revoking", slices.ContainsFunc(o.consumerGroup().Members, away))
}

// syncRenewsSession reports whether a SyncGroup would find its group stable. The client then also sends a heartbeat, for Kafka.
func (o *oracleRun) syncRenewsSession() bool {
	return o.allow("a SyncGroup to a stable group renews the session", o.classicGroupIsStable())
}

// upgradeSoonAfterDowngrade reports whether a rebalance timer from before the downgrade may still run in Kafka.
func (o *oracleRun) upgradeSoonAfterDowngrade() bool {
	recent := o.now.Sub(o.s.consumers.DowngradedAt) < (oracleRebalanceMs+100)*time.Millisecond
	return o.allow("an upgrade within the rebalance timeout of a downgrade", recent && o.consumerGroup().State == "")
}
