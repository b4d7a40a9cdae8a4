package controller

import (
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
)

// activate makes this node the active controller of an epoch. It aborts a metadata transaction that the previous controller left open,
// writes the first records of a new log, and gives every broker a new session.
func (c *Controller) activate(epoch metadata.Epoch) error {
	err := c.quorum.Write(c.ctx, epoch, func(s metalog.State) (batches []record.Batch, err error) {
		d := draft{s.Image, s.End}
		if s.InTransaction {
			abort := &kmeta.AbortTransactionRecord{Reason: new("Controller failover")}
			b, err := encodeBatch([]kmeta.Record{abort}, s.Image.MetadataVersion())
			if err != nil {
				return nil, err
			}
			batches = append(batches, b)
			d.next++
		}
		if s.Image.MetadataVersion() > 0 {
			return batches, nil
		}
		first, err := d.add(c.bootstrapRecords(), epoch)
		return append(batches, first...), err
	})
	if err == nil {
		c.sessions.reset()
		c.ballots.reset()
		c.fencedAt.Store(int64(c.Image().Offset()))
		c.epoch.Store(int32(epoch))
	}
	return err
}

// active reports whether this is the active controller, with all committed metadata in its image.
func (c *Controller) active() bool {
	if c.refusal != nil || c.direct != nil {
		return c.refusal == nil
	}
	s := c.quorum.Status().Load()
	return s.Active && int32(s.Epoch) == c.epoch.Load()
}

// levelTransactions is 3.6-IV1, the first metadata.version with metadata transactions.
const levelTransactions = 13

// bootstrapRecords returns the first records of a new log. They form one metadata transaction if the metadata.version allows it.
func (c *Controller) bootstrapRecords() []kmeta.Record {
	recs := c.options.Bootstrap
	if recs == nil {
		recs = metadata.BootstrapRecords()
	}
	var level int16
	elr := false
	for _, r := range recs {
		if f, ok := r.(*kmeta.FeatureLevelRecord); ok {
			switch f.Name {
			case metadata.MetadataVersion:
				level = f.FeatureLevel
			case metadata.ELRVersion:
				elr = f.FeatureLevel > 0
			}
		}
	}
	var all []kmeta.Record
	if level >= levelTransactions {
		name := "Bootstrap records"
		all = append(all, &kmeta.BeginTransactionRecord{Name: &name})
	}
	all = append(all, recs...)
	if elr {
		// The ELR depends on min.insync.replicas, so all nodes must use the same value. It is stored in the metadata, because
		// server.properties can differ between nodes.
		value := c.static("min.insync.replicas").Text
		all = append(all, &kmeta.ConfigRecord{
			ResourceType: metadata.BrokerResource, ResourceName: "", Name: "min.insync.replicas", Value: &value,
		})
	}
	if level >= levelTransactions {
		all = append(all, &kmeta.EndTransactionRecord{})
	}
	return all
}
