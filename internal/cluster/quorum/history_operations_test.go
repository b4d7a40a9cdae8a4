package quorum

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// An operation is a call that waits for later steps.
type operation struct {
	name string
	// value is that of the config which it writes, if any.
	value string

	ended     atomic.Bool // set after the fields below
	err       error
	violation string
}

func (c *cluster) startOperation(h *host, name string, call func(context.Context, *Quorum) error) *operation {
	p, op := h.process, &operation{name: name}
	c.printf("    %d begins to %s\n", h.id, name)
	p.operations = append(p.operations, op)
	p.running.Go(func() {
		defer op.ended.Store(true)
		defer func() {
			if cause := recover(); cause != nil {
				op.violation = describePanic(cause)
			}
		}()
		op.err = call(p.q.ctx, p.q)
	})
	return op
}

// startWrite sets one of a few configs to a new value, with one batch or with a transaction of two. Some transactions stay open.
func (c *cluster) startWrite(h *host, arg uint32) *operation {
	c.writes++
	value := fmt.Sprint("v", c.writes)
	if c.writes%5 == 2 {
		value += string(seeds.NthPayload(int(arg), 1200))
	}
	config := &kmeta.ConfigRecord{ResourceType: metadata.BrokerResource, Name: fmt.Sprint("k", c.writes%5), Value: &value}
	inTransaction, unfinished := (arg>>4)%8 >= 5, (arg>>4)%8 == 7
	decide := func(s metalog.State) ([]record.Batch, error) {
		var records []kmeta.Record
		if s.InTransaction {
			records = append(records, &kmeta.AbortTransactionRecord{})
		}
		if s.Image.MetadataVersion() <= 0 {
			records = append(records, &kmeta.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: metadata.DefaultMetadataVersion})
		}
		for range arg % 3 {
			records = append(records, &kmeta.NoOpRecord{})
		}
		if !inTransaction {
			return []record.Batch{batchOf(append(records, config)...)}, nil
		}
		first := batchOf(append(records, &kmeta.BeginTransactionRecord{}, config)...)
		if unfinished {
			return []record.Batch{first}, nil
		}
		return []record.Batch{first, batchOf(&kmeta.EndTransactionRecord{})}, nil
	}
	op := c.startOperation(h, "write "+value, func(ctx context.Context, q *Quorum) error {
		return q.Write(ctx, q.status.Load().Epoch, decide)
	})
	if !unfinished {
		op.value = value
	}
	c.settle()
	return op
}

func batchOf(records ...kmeta.Record) record.Batch {
	b := record.NewBuilder()
	for _, r := range records {
		b.Add(record.Record{Value: kmeta.AppendValue(nil, r, 0)})
	}
	batch, err := b.Batch(nil)
	expectNoError(err)
	return batch
}

// changeVoter adds or removes a controller. A static quorum is upgraded instead.
func (c *cluster) changeVoter(leader *host, arg uint32) {
	h, voters := c.hosts[int(arg>>16)%(c.voters+1)], leader.process.q.status.Load().Voters
	listed, isVoter := voters.find(h.id)
	switch {
	case voters.KRaftVersion == 0:
		c.startOperation(leader, "upgrade kraft.version", upgrade)
	case isVoter:
		req := &kmsg.RemoveRaftVoterRequest{VoterID: h.id, VoterDirectoryID: listed.VoterDirectoryID}
		c.startOperation(leader, fmt.Sprint("remove voter ", h.id), func(ctx context.Context, q *Quorum) error {
			return q.RemoveVoter(ctx, req)
		})
	default:
		req := &kmsg.AddRaftVoterRequest{VoterID: h.id, VoterDirectoryID: h.directory}
		req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: listenerName, Host: h.endpoints()[0].Host, Port: controllerPort}}
		c.startOperation(leader, fmt.Sprint("add voter ", h.id), func(ctx context.Context, q *Quorum) error { return q.AddVoter(ctx, req) })
	}
}

// updateVoter writes a voter's endpoints again, as after a move.
func (c *cluster) updateVoter(leader *host, arg uint32) {
	h := c.anyHost(arg)
	req := &kmsg.UpdateRaftVoterRequest{VoterID: h.id, VoterDirectoryID: h.directory}
	req.Listeners = []kmsg.UpdateRaftVoterRequestListener{{Name: listenerName, Host: h.endpoints()[0].Host, Port: controllerPort}}
	if h != leader {
		c.startOperation(leader, fmt.Sprint("update voter ", h.id), func(ctx context.Context, q *Quorum) error {
			return q.UpdateVoter(ctx, req)
		})
	}
}

func upgrade(ctx context.Context, q *Quorum) error {
	return q.Write(ctx, q.status.Load().Epoch, func(metalog.State) ([]record.Batch, error) {
		if q.status.Load().Voters.KRaftVersion > 0 {
			return nil, nil
		}
		return q.UpgradeBatch()
	})
}

func (c *cluster) resign(h *host, _ uint32) {
	c.startOperation(h, "resign", func(ctx context.Context, q *Quorum) error {
		q.Resign(ctx)
		return nil
	})
}
