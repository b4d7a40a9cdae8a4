package api

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/wire"
)

// A Broker is the handlers behind a broker's listeners.
type Broker struct {
	Data         *Data
	Metadata     *Metadata
	Groups       *Groups
	Transactions *Transactions
	Shares       *Shares
	Forward      Forwarder
}

// Table prepares the handlers and returns the APIs that a broker serves, at the versions of Kafka 4.4. Call it once.
func (b Broker) Table() []wire.API {
	b.Groups.protocols = b.Metadata.Config(b.Metadata.Image()).Of("group.coordinator.rebalance.protocols").Items()
	rows := slices.Concat(b.Data.rows(), b.Metadata.rows(), b.Groups.rows(), b.Shares.rows(), b.Transactions.rows(),
		b.Metadata.securityRows())
	rows = append(rows, streamsRows(b.Metadata, b.Groups)...)
	for _, a := range controller.APIs {
		if a.Admin {
			rows = append(rows, b.Metadata.adminRow(a, b.Forward))
		}
	}
	return b.Metadata.guard(withAPIVersions(rows, b.Metadata.Node, true), false)
}

// withAPIVersions completes a table with the ApiVersions handler that lists it.
func withAPIVersions(rows []wire.API, node *Node, broker bool) []wire.API {
	h := &apiVersions{node: node, broker: broker}
	h.served = append(rows, row(kmsg.ApiVersions, 0, 5, h.handle))
	slices.SortFunc(h.served, func(a, b wire.API) int { return cmp.Compare(a.Key, b.Key) })
	return h.served
}

func row(key kmsg.Key, minVersion, maxVersion int16, handle wire.Handler) wire.API {
	return wire.API{Key: key.Int16(), Min: minVersion, Max: maxVersion, Handle: handle, Quick: quick(key), Pipelined: key == kmsg.Produce}
}

func (h *Data) rows() []wire.API {
	settings := h.Config(h.Image())
	h.fetchSessions = newFetchSessions(int(settings.Of("max.incremental.fetch.session.cache.slots").Int64()))
	h.rackAware = settings.Of("replica.selector.class").Text == config.RackAwareSelector
	h.fetchMaxBytes = int32(settings.Of("fetch.max.bytes").Int64())
	return []wire.API{
		row(kmsg.Produce, produceMin, 13, h.handleProduce),
		row(kmsg.Fetch, 4, 18, h.handleFetch),
		row(kmsg.ListOffsets, 1, 11, h.handleListOffsets),
		row(kmsg.DeleteRecords, 0, 2, h.handleDeleteRecords),
		row(kmsg.OffsetForLeaderEpoch, 2, 4, h.handleOffsetForLeaderEpoch),
		row(kmsg.AlterReplicaLogDirs, 1, 2, decoded(h.alterReplicaLogDirs)),
		row(kmsg.DescribeLogDirs, 1, 5, h.handleDescribeLogDirs),
		row(kmsg.DescribeProducers, 0, 0, h.handleDescribeProducers),
	}
}

func (h *Groups) rows() []wire.API {
	return []wire.API{
		row(kmsg.OffsetCommit, 2, 10, h.handleOffsetCommit),
		row(kmsg.OffsetFetch, 1, 10, h.handleOffsetFetch),
		row(kmsg.JoinGroup, 0, 9, h.handleJoinGroup),
		row(kmsg.Heartbeat, 0, 4, h.handleHeartbeat),
		row(kmsg.LeaveGroup, 0, 5, h.handleLeaveGroup),
		row(kmsg.SyncGroup, 0, 5, h.handleSyncGroup),
		row(kmsg.DescribeGroups, 0, 6, h.handleDescribeGroups),
		row(kmsg.ListGroups, 0, 5, h.handleListGroups),
		row(kmsg.DeleteGroups, 0, 3, h.handleDeleteGroups),
		row(kmsg.OffsetDelete, 0, 0, h.handleOffsetDelete),
		row(kmsg.ConsumerGroupHeartbeat, 0, 1, h.handleConsumerGroupHeartbeat),
		row(kmsg.ConsumerGroupDescribe, 0, 1, h.handleConsumerGroupDescribe),
	}
}

func (h *Transactions) rows() []wire.API {
	return []wire.API{
		row(kmsg.InitProducerID, 0, 5, h.handleInitProducerID),
		row(kmsg.AddPartitionsToTxn, 0, 5, h.handleAddPartitionsToTxn),
		row(kmsg.AddOffsetsToTxn, 0, 4, h.handleAddOffsetsToTxn),
		row(kmsg.EndTxn, 0, 5, h.handleEndTxn),
		row(kmsg.WriteTxnMarkers, 1, 2, h.handleWriteTxnMarkers),
		row(kmsg.TxnOffsetCommit, 0, 6, h.handleTxnOffsetCommit),
		row(kmsg.DescribeTransactions, 0, 0, h.handleDescribeTransactions),
		row(kmsg.ListTransactions, 0, 2, h.handleListTransactions),
	}
}

func (h *Metadata) rows() []wire.API {
	settings := h.Config(h.Image())
	h.autoCreate = settings.Of("auto.create.topics.enable").Bool()
	h.describeMax = int(settings.Of("max.request.partition.size.limit").Int64())
	return []wire.API{
		row(kmsg.Metadata, 0, 13, h.handleMetadata),
		row(kmsg.FindCoordinator, 0, 6, h.handleFindCoordinator),
		row(kmsg.DescribeACLs, 1, 3, decoded(h.describeACLs)),
		row(kmsg.DescribeConfigs, 1, 4, h.handleDescribeConfigs),
		row(kmsg.ListPartitionReassignments, 0, 0, h.handleListPartitionReassignments),
		row(kmsg.DescribeClientQuotas, 0, 1, h.handleDescribeClientQuotas),
		row(kmsg.DescribeUserSCRAMCredentials, 0, 0, h.handleDescribeUserScramCredentials),
		row(kmsg.DescribeCluster, 0, 2, h.handleDescribeCluster),
		row(kmsg.ListConfigResources, 0, 1, h.handleListConfigResources),
		row(kmsg.DescribeTopicPartitions, 0, 0, h.handleDescribeTopicPartitions),
	}
}

func (h *Metadata) securityRows() []wire.API {
	return []wire.API{
		row(kmsg.SASLHandshake, 0, 1, handleSaslHandshake),
		row(kmsg.SASLAuthenticate, 0, 2, handleSaslAuthenticate),
		row(kmsg.DescribeDelegationToken, 1, 3, h.handleDescribeDelegationToken),
	}
}

// quick reports whether an API's handler never blocks without announcing it, so that a connection may batch its responses.
func quick(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.ApiVersions,
		kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.Heartbeat: // these three wait at most for a coordinator's append
		return true
	}
	return false
}
