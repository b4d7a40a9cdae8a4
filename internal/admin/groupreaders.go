package admin

import (
	"net/url"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/wire/readings"
)

// readingsMax bounds a broker's readings of open connections. Each takes about 150 bytes.
func readingsMax() int { return int(min(max(memory.Limit()/(16<<10), 1000), 500_000)) }

// Readings returns the table in which the broker notes where consumers fetch.
func (ob *Observer) Readings() *readings.Table { return ob.readings }

// readers says how consumers read one partition.
type readers struct {
	// LedFor is how long the leader has been that. It knows nothing of the time before.
	LedFor   time.Duration   `json:"ledFor,omitempty"`
	Readings []brokerReading `json:"readings,omitempty"`
}

type brokerReading struct {
	readings.Reading
	Broker int32 `json:"broker"`
}

// A readersAnswer has an entry for each place that was asked for, or none if the broker's readings are not complete.
type readersAnswer struct {
	Partitions []readers `json:"partitions"`
}

func (p Place) partition() readings.Partition {
	return readings.Partition{Topic: p.Topic.ID, Number: p.Partition}
}

// readersOf asks the in-sync replicas of some partitions, since a consumer may fetch from a follower. The result lacks a partition
// if one of them has no complete answer, or has been asked for placesPerQuery others. The offsets of the places must be 0.
func (lm *LagMeter) readersOf(places []Place) map[Place]readers {
	byBroker, awaited := map[int32][]Place{}, map[Place]int{}
	for _, p := range places {
		if _, seen := awaited[p]; seen {
			continue
		}
		isr := p.Topic.Partitions[p.Partition].ISR
		awaited[p] = len(isr)
		for _, broker := range isr {
			if len(byBroker[broker]) < placesPerQuery {
				byBroker[broker] = append(byBroker[broker], p)
			}
		}
	}
	all := map[Place]readers{}
	for broker, answer := range askAbout(lm, url.Values{"about": {aboutReaders}}, byBroker, lm.ownReaders) {
		if len(answer.Partitions) != len(byBroker[broker]) {
			continue
		}
		for i, p := range byBroker[broker] {
			got := answer.Partitions[i]
			all[p] = readers{max(all[p].LedFor, got.LedFor), append(all[p].Readings, got.Readings...)}
			awaited[p]--
		}
	}
	for p, missing := range awaited {
		if missing > 0 {
			delete(all, p)
		}
	}
	return all
}

func (lm *LagMeter) ownReaders(places []Place) (answer readersAnswer) {
	wanted := map[readings.Partition]bool{}
	for _, p := range places {
		if p.Topic != nil {
			wanted[p.partition()] = true
		}
	}
	found, complete := lm.readings.Of(wanted, min(lm.rowsMax(), lagsShownMax))
	if !complete {
		return answer
	}
	answer.Partitions = make([]readers, len(places))
	for i, p := range places {
		if p.Topic == nil {
			continue
		}
		own := &answer.Partitions[i]
		if r := lm.replicas.Partition(p.Topic.Name, p.Partition); r != nil {
			own.LedFor = r.LedFor()
		}
		for _, r := range found[p.partition()] {
			own.Readings = append(own.Readings, brokerReading{r, lm.id})
		}
	}
	return answer
}
