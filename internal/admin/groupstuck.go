package admin

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/readings"
)

// A Stuck is a partition on which a group with members does not advance, although a record waits.
type Stuck struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"` // -1 before the group's first commit there
	findings.Stall
	// Unread describes the records from the Stall's offset on.
	Unread Unread `json:"unread"`
}

// Lag stands in for the lag of a partition that has no committed offset.
func (s Stuck) Lag() GroupLag {
	return GroupLag{Group: s.Group, Topic: s.Topic, Partition: s.Partition, Committed: s.Committed, Unread: s.Unread}
}

func sortStuck(all []Stuck) {
	slices.SortFunc(all, func(x, y Stuck) int { return compareLags(x.Lag(), y.Lag()) })
}

func stuckFindings(all []Stuck) (found []Finding) {
	// findings.Merge keeps the first of a topic, which should be one whose record is the cause.
	slices.SortStableFunc(all, func(x, y Stuck) int { return int(oneIf(y.CanSkip()) - oneIf(x.CanSkip())) })
	for _, s := range all {
		found = append(found, s.Stall.Finding(s.Group, storage.TopicPartition{Topic: s.Topic, Partition: s.Partition}))
	}
	return found
}

// FindStuck returns the partitions on which one group is stuck, or any group of this broker if only is empty. lags are those groups'
// lags. It asks other brokers only about partitions whose committed offset is missing, or has kept a record waiting for stuckAfter.
// What cannot be found out is not stuck.
func (lm *LagMeter) FindStuck(only string, lags []GroupLag) []Stuck {
	standings, err := UnlessDiskHangs(lm.diskWait, func() []group.Standing { return lm.groups.Standings(only, lm.rowsMax()) })
	if err != nil || len(standings) == 0 {
		return nil
	}
	behind := map[string][]*GroupLag{}
	for i, l := range lags {
		if !l.Share && l.Records > 0 {
			behind[l.Group] = append(behind[l.Group], &lags[i])
		}
	}
	var suspects []*holding
	var places []Place
	img := lm.image()
	for i := range standings {
		some, asked := suspectsIn(holdingsOf(img, &standings[i], behind[standings[i].Name]))
		suspects, places = append(suspects, some...), append(places, asked...)
	}
	if len(suspects) == 0 {
		return nil
	}
	return confirm(judgeAll(suspects, indexReaders(lm.readersOf(places))), lm.UnreadAt)
}

// forever is how long a partition without a committed offset has not advanced.
const forever = time.Duration(math.MaxInt64)

// A holding is one partition that a group subscribes to.
type holding struct {
	place Place // with the offset 0
	group *group.Standing
	// owner is nil during a rebalance, in which a consumer that crashes on a record keeps its group most of the time.
	owner         *owner
	committed     int64
	stayed        time.Duration // since the committed offset changed
	lag           *GroupLag     // nil if the group has no committed offset, or no record after it
	inTransaction bool
}

// An owner is a member of a group.
type owner struct {
	group.Consumer
	holdings []*holding
	// worksOffAgo is how long ago it last advanced through a backlog, or forever.
	worksOffAgo time.Duration
}

// holdingsOf returns the partitions of a group's topics. behind are its lags that are above 0.
func holdingsOf(img *metadata.Image, s *group.Standing, behind []*GroupLag) map[storage.TopicPartition]*holding {
	all := map[storage.TopicPartition]*holding{}
	at := func(topic string, partition int32) *holding {
		return all[storage.TopicPartition{Topic: topic, Partition: partition}]
	}
	for _, name := range s.Topics {
		if t := img.Topic(name); t != nil && at(name, 0) == nil {
			for n := range int32(len(t.Partitions)) {
				h := &holding{place: Place{Topic: t, Partition: n}, group: s, committed: -1, stayed: forever}
				all[h.place.topicPartition()] = h
			}
		}
	}
	for _, m := range s.Members {
		o := &owner{Consumer: m, worksOffAgo: forever}
		for _, t := range m.Partitions {
			for _, n := range t.Partitions {
				if h := at(t.Topic, n); h != nil {
					h.owner, o.holdings = o, append(o.holdings, h)
				}
			}
		}
	}
	for _, m := range s.Moves {
		if h := at(m.Topic, m.Partition); h != nil && m.Offset >= 0 {
			h.committed, h.stayed = m.Offset, time.Since(time.UnixMilli(m.AtMs))
		}
	}
	for _, m := range s.InTransaction {
		if h := at(m.Topic, m.Partition); h != nil {
			h.inTransaction = true
		}
	}
	for _, l := range behind {
		if h := at(l.Topic, l.Partition); h != nil {
			h.lag = l
		}
	}
	return all
}

// suspectsIn returns the holdings that may be stuck, and the partitions whose readers tell: all those of their owners.
func suspectsIn(all map[storage.TopicPartition]*holding) (suspects []*holding, asked []Place) {
	owners := map[*owner]bool{}
	for _, h := range all {
		waits := h.committed < 0 || (h.lag != nil && h.lag.Committed == h.committed && h.lag.keepsWaiting(stuckAfter))
		if !waits || h.stayed < stuckAfter || h.inTransaction {
			continue
		}
		suspects, asked = append(suspects, h), append(asked, h.place)
		if h.owner != nil && !owners[h.owner] {
			owners[h.owner] = true
			for _, other := range h.owner.holdings {
				asked = append(asked, other.place)
			}
		}
	}
	return suspects, asked
}

// keepsWaiting reports whether the next record has waited for some time. Consumers may not see that of an open transaction yet.
func (u Unread) keepsWaiting(d time.Duration) bool {
	return u.Records > 0 && u.First < u.LastStable && u.Waited() >= d.Seconds()
}

// A readerIndex finds the readings of a client without a search, since many groups may read one partition.
type readerIndex struct {
	partitions map[Place]readers
	open       map[readerKey][]brokerReading // by client id
	closed     map[readerKey][]brokerReading // by the family of the client id
}

type readerKey struct {
	place    Place
	id, host string
}

func indexReaders(partitions map[Place]readers) readerIndex {
	x := readerIndex{partitions, map[readerKey][]brokerReading{}, map[readerKey][]brokerReading{}}
	for p, all := range partitions {
		for _, r := range all.Readings {
			into, key := x.open, readerKey{p, r.ID, r.Host}
			if r.Closed {
				into, key.id = x.closed, readings.Family(r.ID)
			}
			into[key] = append(into[key], r)
		}
	}
	return x
}

// of returns the readings that may be a member's. Those of an earlier consumer in its place count if they show a crash loop.
func (x readerIndex) of(p Place, c group.Client) []brokerReading {
	id := readings.CutID(c.ID)
	own := slices.Clone(x.open[readerKey{p, id, c.Host}])
	for _, r := range x.closed[readerKey{p, readings.Family(id), c.Host}] {
		if r.ID == id || r.Restarted {
			own = append(own, r)
		}
	}
	return own
}

// confirm keeps the verdicts whose record has waited for long enough.
func confirm(verdicts []verdict, unreadAt func([]Place) map[Place]Unread) (all []Stuck) {
	places := make([]Place, len(verdicts))
	for i, v := range verdicts {
		places[i] = Place{v.place.Topic, v.place.Partition, v.offset}
	}
	unread := unreadAt(places)
	for i, v := range verdicts {
		u := unread[places[i]]
		offset := max(v.offset, u.LogStart, u.First)
		if v.cause == findings.Stopped && offset >= v.servedBefore { // the record came after the member had stopped
			v.cause = findings.Paused
		}
		mayRestore := v.cause == findings.Paused && v.group.Streams // Kafka Streams does not fetch while it restores a store
		if mayRestore || !u.keepsWaiting(v.patience) {
			continue
		}
		s := Stuck{Group: v.group.Name, Topic: v.place.Topic.Name, Partition: v.place.Partition, Committed: v.committed, Unread: u}
		s.Stall = findings.Stall{
			Cause: v.cause, Offset: offset, Seconds: min(v.lasted.Seconds(), u.Waited()),
			Client:         findings.Client{User: v.client.User, ID: v.client.ID, Host: strings.TrimPrefix(v.client.Host, "/")},
			OfStreamsGroup: v.group.Type == "streams",
		}
		all = append(all, s)
	}
	sortStuck(all)
	return all
}
