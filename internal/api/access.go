package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
)

// An access declares how an API is authorized. With an authorizer, an API without one is not served.
type access struct {
	// cluster, if set, is the operation on the cluster that guard demands before the handler runs.
	cluster acl.Operation
	// resources says what the handler demands for each resource in the request. docs/reference/authorization.md shows it.
	resources string
	// change marks the APIs that the audit log records.
	change bool
}

func onCluster(op acl.Operation) access { return access{cluster: op} }
func byHandler(resources string) access { return access{resources: resources} }

func (a access) audited() access {
	a.change = true
	return a
}

var (
	public       = byHandler("Nothing")
	betweenNodes = onCluster(acl.ClusterAction)
	readGroup    = byHandler("Read on the group")
	alterConfigs = byHandler("AlterConfigs on the topic, the group, or else the cluster").audited()
	alterCluster = onCluster(acl.Alter).audited()
)

var accessByKey = map[kmsg.Key]access{
	kmsg.ApiVersions:      public,
	kmsg.SASLHandshake:    public,
	kmsg.SASLAuthenticate: public,
	kmsg.DescribeCluster:  public,

	kmsg.Produce:              byHandler("Write on the topic and on the transactional id"),
	kmsg.Fetch:                byHandler("Read on the topic; for a follower, ClusterAction on the cluster"),
	kmsg.ListOffsets:          byHandler("Describe on the topic"),
	kmsg.DeleteRecords:        byHandler("Delete on the topic").audited(),
	kmsg.OffsetForLeaderEpoch: byHandler("Describe on the topic, or ClusterAction on the cluster"),
	kmsg.DescribeProducers:    byHandler("Read on the topic"),
	kmsg.AlterReplicaLogDirs:  alterCluster,
	kmsg.DescribeLogDirs:      onCluster(acl.Describe),

	kmsg.Metadata:                     byHandler("Describe on the topic; to create it, also Create on it or on the cluster"),
	kmsg.DescribeTopicPartitions:      byHandler("Describe on the topic"),
	kmsg.FindCoordinator:              byHandler("Describe on the group or the transactional id"),
	kmsg.DescribeConfigs:              byHandler("DescribeConfigs on the topic, the group, or else the cluster"),
	kmsg.ListConfigResources:          onCluster(acl.DescribeConfigs),
	kmsg.DescribeClientQuotas:         onCluster(acl.DescribeConfigs),
	kmsg.ListPartitionReassignments:   onCluster(acl.Describe),
	kmsg.DescribeUserSCRAMCredentials: onCluster(acl.Describe),
	kmsg.DescribeACLs:                 onCluster(acl.Describe),
	kmsg.DescribeQuorum:               onCluster(acl.Describe),

	kmsg.JoinGroup:             readGroup,
	kmsg.SyncGroup:             readGroup,
	kmsg.Heartbeat:             readGroup,
	kmsg.LeaveGroup:            readGroup,
	kmsg.OffsetCommit:          byHandler("Read on the group and on the topic"),
	kmsg.OffsetFetch:           byHandler("Describe on the group and on the topic"),
	kmsg.OffsetDelete:          byHandler("Delete on the group, Read on the topic").audited(),
	kmsg.DescribeGroups:        byHandler("Describe on the group"),
	kmsg.ListGroups:            byHandler("Describe on the group or on the cluster"),
	kmsg.DeleteGroups:          byHandler("Delete on the group").audited(),
	kmsg.StreamsGroupHeartbeat: byHandler("Read on the group, Describe on the topic"),
	kmsg.StreamsGroupTopologyDescriptionUpdate: byHandler("Read on the group"),
	kmsg.StreamsGroupDescribe:                  byHandler("Describe on the group and on the topic"),
	kmsg.ConsumerGroupHeartbeat:                byHandler("Read on the group, Describe on the topic"),
	kmsg.ConsumerGroupDescribe:                 byHandler("Describe on the group and on the topic"),

	kmsg.ShareGroupHeartbeat:        byHandler("Read on the group, Describe on the topic"),
	kmsg.ShareGroupDescribe:         byHandler("Describe on the group and on the topic"),
	kmsg.ShareFetch:                 byHandler("Read on the group and on the topic"),
	kmsg.ShareAcknowledge:           byHandler("Read on the group and on the topic"),
	kmsg.DescribeShareGroupOffsets:  byHandler("Describe on the group and on the topic"),
	kmsg.AlterShareGroupOffsets:     byHandler("Read on the group and on the topic").audited(),
	kmsg.DeleteShareGroupOffsets:    byHandler("Delete on the group, Read on the topic").audited(),
	kmsg.InitializeShareGroupState:  betweenNodes,
	kmsg.ReadShareGroupState:        betweenNodes,
	kmsg.WriteShareGroupState:       betweenNodes,
	kmsg.DeleteShareGroupState:      betweenNodes,
	kmsg.ReadShareGroupStateSummary: betweenNodes,

	kmsg.InitProducerID: byHandler(
		"Write on the transactional id; without one, Write on any topic or IdempotentWrite on the cluster"),
	kmsg.AddPartitionsToTxn:   byHandler("Write on the topic and on the transactional id; from version 4, ClusterAction on the cluster"),
	kmsg.AddOffsetsToTxn:      byHandler("Write on the transactional id, Read on the group"),
	kmsg.TxnOffsetCommit:      byHandler("Write on the transactional id, Read on the group and on the topic"),
	kmsg.EndTxn:               byHandler("Write on the transactional id"),
	kmsg.WriteTxnMarkers:      byHandler("Alter or ClusterAction on the cluster"),
	kmsg.DescribeTransactions: byHandler("Describe on the transactional id"),
	kmsg.ListTransactions:     byHandler("Describe on the transactional id"),

	kmsg.CreateTopics:              byHandler("Create on the topic or on the cluster").audited(),
	kmsg.DeleteTopics:              byHandler("Delete on the topic or on the cluster").audited(),
	kmsg.CreatePartitions:          byHandler("Alter on the topic").audited(),
	kmsg.AlterConfigs:              alterConfigs,
	kmsg.IncrementalAlterConfigs:   alterConfigs,
	kmsg.AlterClientQuotas:         onCluster(acl.AlterConfigs).audited(),
	kmsg.CreateACLs:                alterCluster,
	kmsg.DeleteACLs:                alterCluster,
	kmsg.ElectLeaders:              alterCluster,
	kmsg.AlterPartitionAssignments: alterCluster,
	kmsg.AlterUserSCRAMCredentials: alterCluster,
	kmsg.UpdateFeatures:            alterCluster,
	kmsg.UnregisterController:      alterCluster,
	kmsg.UnregisterBroker:          alterCluster,
	kmsg.AddRaftVoter:              alterCluster,
	kmsg.RemoveRaftVoter:           alterCluster,

	kmsg.CreateDelegationToken:   byHandler("For another owner, CreateTokens on that user").audited(),
	kmsg.RenewDelegationToken:    byHandler("To be the owner or a renewer").audited(),
	kmsg.ExpireDelegationToken:   byHandler("To be the owner or a renewer").audited(),
	kmsg.DescribeDelegationToken: byHandler("To be the owner or a renewer, Describe on the token, or DescribeTokens on its owner"),

	kmsg.Envelope:                 betweenNodes,
	kmsg.FetchSnapshot:            betweenNodes,
	kmsg.UpdateRaftVoter:          betweenNodes,
	kmsg.AlterPartition:           betweenNodes,
	kmsg.BrokerRegistration:       betweenNodes,
	kmsg.BrokerHeartbeat:          betweenNodes,
	kmsg.AllocateProducerIDs:      betweenNodes,
	kmsg.ControllerRegistration:   betweenNodes,
	kmsg.AssignReplicasToDirs:     betweenNodes,
	kmsg.Key(private.RaftKey):     betweenNodes,
	kmsg.Key(private.PingKey):     betweenNodes,
	kmsg.Key(private.LoadKey):     betweenNodes,
	kmsg.Key(private.ElectionKey): betweenNodes,
	kmsg.Key(private.LimitsKey):   betweenNodes,
}

// accessOf returns the declaration of an API on a broker listener or a controller listener.
func accessOf(key kmsg.Key, onController bool) access {
	switch {
	case onController && key == kmsg.Fetch:
		return betweenNodes
	case onController && key == kmsg.DescribeCluster:
		return onCluster(acl.Alter)
	}
	return accessByKey[key]
}
