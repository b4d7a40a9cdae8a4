package replica_test

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

func (p *process) Committed(l *storage.Log) (storage.Limits, bool) { return p.replicas.Committed(l) }

func (p *process) Permitted(l *storage.Log) storage.Limits { return p.replicas.Permitted(l) }

func (p *process) Propose(l *storage.Log, want storage.Limits) { p.replicas.Propose(l, want) }

// CommitLimits leaves the proposals to commitLimits, because only a loop can send a request.
func (p *process) CommitLimits(context.Context) error { return nil }

func (c *cluster) sendLimits(_ context.Context, req *private.LimitsRequest) error {
	body, err := json.Marshal(req)
	must(err)
	_, err = c.pool.send(nil, &private.Message{APIKey: private.LimitsKey, Body: body})
	return err
}

// commitLimits sends a broker's proposals. They may arrive much later, and so may the metadata.
func (c *cluster) commitLimits(p *process, arg uint32) {
	p.loops[deleting] = c.pool.start(func() {
		if err := p.replicas.CommitLimits(ctx); !errors.Is(err, errLost) {
			must(err)
		}
	})
	if arg%5 == 0 {
		c.lose(p, deleting)
	}
	if c.finish(p, deleting); arg%5 > 2 {
		c.publish()
	} else if arg%5 == 2 {
		c.apply(c.hosts[p.id-1], len(c.records))
	}
}

// checkLimits checks that a leader starts exactly where its metadata says, whatever has happened to any disk.
func (c *cluster) checkLimits(leader *host) {
	limits, known := metaIn(leader.process.image).Limits()
	if known && leader.start != limits.Start {
		violated("replica I24: leader %d starts at offset %d, and the metadata says %d", leader.id, leader.start, limits.Start)
	}
}

// mayUndelete reports whether a crash may have undone a DeleteRecords, as it can in Kafka.
func (c *cluster) mayUndelete() bool { return c.tally[metKafkasRules] }

const (
	metQuiresRules  = "Quire's rules from beginning to end"
	metKafkasRules  = "Kafka's rules"
	metLimitsLost   = "a change to Kafka's rules"
	metLimitsGained = "a change to Quire's rules"
)

// kafkaBroker has no replica, and is only ever registered.
const kafkaBroker = 9

func (c *cluster) hasLimits() bool {
	_, known := c.meta().Limits()
	return known
}

// noteRules follows each change of the metadata. was is nil at the partition's creation.
func (c *cluster) noteRules(was *metadata.Partition) {
	if !c.hasLimits() {
		c.tally[metKafkasRules], c.deletedKeys = true, nil
	}
	c.tally[metQuiresRules] = !c.tally[metKafkasRules]
	if was == nil {
		return
	}
	if _, had := was.Limits(); had && !c.hasLimits() {
		c.tally[metLimitsLost] = true
	} else if !had && c.hasLimits() {
		c.tally[metLimitsGained] = true
	}
}

// changeRules registers a broker of Kafka, or unregisters it. A leader then proposes the first limits if it may.
func (c *cluster) changeRules(h *host, arg uint32) {
	if !c.changesRules {
		return
	}
	if c.hasLimits() {
		must(c.Commit([]kmeta.Record{&kmeta.RegisterBrokerRecord{BrokerID: kafkaBroker, Fenced: true}}))
		return
	}
	c.unregisterKafka()
	c.settle()
	c.replicate()
	if p := c.leaderNear(h); p != nil {
		p.replicas.StepLimitReviews()
		c.commitLimits(p, arg)
	}
}

func (c *cluster) unregisterKafka() {
	if c.Image().Broker(kafkaBroker) != nil {
		must(c.Commit([]kmeta.Record{&kmeta.UnregisterBrokerRecord{BrokerID: kafkaBroker}}))
	}
}
