package node

import (
	"context"
	"iter"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/wire"
)

// kafkaAPIs wires the handlers of Kafka's requests. observer counts their traffic.
func (b *brokerRole) kafkaAPIs(observer api.Observer, schemas *schemaregistry.Registry) []wire.API {
	self, c := b.apiNode(b.image), b.coordinators
	self.Outdated, self.CutOff, self.FitBroker = b.outdated, b.cutOff, fitBroker{b}
	return api.Broker{
		Data: &api.Data{
			Node: self, Replicas: b.replicas, LogDirs: b.logs.Dirs, Mover: b.mover, Transactions: c.transactions, Observer: observer,
			Schemas: schemas, NewestImage: b.newest.Load, RemoteLookups: b.runRemoteLookups,
		},
		Metadata: &api.Metadata{Node: self, CreateTopics: b.createTopics, CatchUp: b.catchUpForClient, Loggers: b.loggers},
		Groups:   &api.Groups{Image: b.image, Coordinator: c.groups, Shares: c.shares.groups},
		Shares: &api.Shares{
			Node: self, Groups: c.shares.groups, States: c.shares.states, Fetches: c.shares.fetches, Observer: observer,
		},
		Transactions: &api.Transactions{Image: b.image, Coordinator: c.transactions},
		Forward:      b.forward,
	}.Table()
}

// backupAPI serves quire backup.
func (b *brokerRole) backupAPI() wire.API {
	h := &api.Backup{
		Node: b.apiNode(b.image), Replicas: b.replicas, Transactions: b.coordinators.transactions, Erasures: b.cfg.eraseRequests,
		RequestBytesMax: int(min(int64(b.cfg.Network.RequestBytesMax), b.memory.RequestMax())), Logs: b.logs,
	}
	return h.API()
}

// eraseAPI serves quire erase.
func (b *brokerRole) eraseAPI(schemas *schemaregistry.Registry) wire.API {
	check := func(ctx context.Context, topic string, keys iter.Seq2[[]byte, []byte]) error {
		return schemas.CheckKeys(ctx, topic, b.cfg.logConfig(b.image(), topic).Subjects.Key, keys)
	}
	return (&api.Erase{Node: b.apiNode(b.image), Eraser: b.eraser, CheckTombstone: check}).API()
}

// runRemoteLookups runs lookups by time side by side, because each may wait for remote storage.
func (b *brokerRole) runRemoteLookups(lookups []func(), batchBytesMax int32) {
	b.remoteLookups.Run(b.lookupsAtOnce(int64(batchBytesMax)), lookups)
}

// lookupsAtOnce bounds the lookups by time. Each holds a batch, and together they may take a sixteenth of the memory.
func (b *brokerRole) lookupsAtOnce(batchBytesMax int64) int {
	affordable := max(memory.Limit()/16/max(batchBytesMax, 1), 1)
	return int(min(int64(b.cfg.dynamic(b.image()).Remote.Lookups), affordable))
}
