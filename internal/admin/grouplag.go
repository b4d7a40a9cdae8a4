package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
	"github.com/quire-log/quire/internal/wire/readings"
)

// A GroupLag is how far a group is behind on one partition. The committed offset is read before the partition's offsets, which only
// grow. So a consumer that commits meanwhile never appears to be beyond the end. An offset that really is beyond it has a lag of 0.
type GroupLag struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Committed int64  `json:"committed"`
	Unread

	// For a share group, Committed is the start offset, and Completed counts the acknowledged and archived offsets above it.
	Share     bool  `json:"share,omitempty"`
	Completed int64 `json:"completed,omitempty"`
}

// Unread describes the records of a partition from an offset on.
type Unread struct {
	LogStart   int64 `json:"logStartOffset"`
	LastStable int64 `json:"lastStableOffset"`
	LogEnd     int64 `json:"logEndOffset"`
	// Records is the number of records that a read_committed consumer gets if the open transactions commit. Unless Exact is set,
	// it is an upper bound: it counts offsets, which may be transaction markers, aborted records or gaps from compaction.
	Records int64 `json:"records"`
	Exact   bool  `json:"exact"`
	// First is the offset of the first of them. It is 0 if there is none, or the leader runs Kafka or an earlier release.
	First int64 `json:"firstUnreadOffset,omitempty"`
	// Seconds is the age of the first unread record by its timestamp, which is what retention uses. It is 0 if there is none.
	Seconds float64 `json:"seconds"`
	// WaitSeconds is how long that record has been in the log. It is nil if there is none, or the leader runs Kafka.
	WaitSeconds *float64 `json:"waitSeconds,omitempty"`
	// BeyondEnd means that the offset is beyond the log end offset. Comparing it with LogEnd would not do: that is the high watermark,
	// which can lag after a change of the leader.
	BeyondEnd bool `json:"beyondEnd,omitempty"`
}

// Waited returns how long the first unread record has waited, in seconds. Without WaitSeconds, it uses the record's timestamp.
func (u Unread) Waited() float64 { return *cmp.Or(u.WaitSeconds, &u.Seconds) }

// A Place is an offset in a partition.
type Place struct {
	Topic     *metadata.Topic
	Partition int32
	Offset    int64
}

const (
	// lagBytesMax bounds the bytes that one measurement reads to count the records of compacted partitions.
	// The counts are cached, so the next measurement gets further.
	lagBytesMax = 64 << 20
	// unlimited is a limit that no number of committed offsets reaches.
	unlimited = math.MaxInt32
)

// A lagMeasurement is the lag of the groups that one broker coordinates.
type lagMeasurement struct {
	known     []GroupLag // sorted
	unknown   []GroupLag // sorted; the leaders of these partitions did not answer
	truncated bool       // there are more committed offsets than the limit
	loading   bool       // some groups could not be read, so neither list has them

	omittedGroups int          // beyond the limits
	claim         memory.Claim // the caller releases it
}

// A LagMeter measures how far the groups that this broker coordinates are behind. It asks the leaders of their partitions.
type LagMeter struct {
	peers    *peerSet
	diskWait *DiskWait
	readings *readings.Table
	letters  letterCounts

	// The fields below are copied from Options.
	id         int32
	image      func() *metadata.Image
	replicas   Replicas
	groups     Groups
	memory     *memory.Budget
	brokers    coordinator.Brokers
	readShares func(ctx context.Context, only string, limit int) []coordinator.ShareProgress
	log        *slog.Logger
}

func newLagMeter(o Options, peers *peerSet, diskWait *DiskWait, table *readings.Table) *LagMeter {
	return &LagMeter{
		peers: peers, diskWait: diskWait, readings: table,
		id: o.ID, image: o.Image, replicas: o.Replicas, groups: o.Groups,
		brokers: o.Brokers, readShares: o.ShareProgress, log: o.Log, memory: o.Memory,
	}
}

// GroupLags returns the lag of the groups that this broker coordinates, on at most limit partitions. only, if not empty, names one group.
// complete is false if there are more, if groups are still loading, or if a partition's leader did not answer.
func (lm *LagMeter) GroupLags(limit int, only string) (lags []GroupLag, complete bool) {
	m := lm.measureLags(lagScope{only: only, partitionsMax: limit, topicsMax: unlimited})
	defer m.claim.Release()
	return m.known, m.complete()
}

func (m lagMeasurement) complete() bool { return len(m.unknown) == 0 && !m.truncated && !m.loading }

func (lm *LagMeter) loadingCause() string {
	return fmt.Sprintf("some groups of broker %d are still loading, or wait for a disk or for memory", lm.id)
}

// explainGaps says why a measurement is incomplete. It names only brokers, since the caller may not be allowed to see the topics.
func (lm *LagMeter) explainGaps(m lagMeasurement) (causes []string) {
	if m.loading {
		causes = append(causes, lm.loadingCause())
	}
	img := lm.image()
	leaders := map[int32]bool{}
	for _, l := range m.unknown {
		if t := img.Topic(l.Topic); t != nil && int(l.Partition) < len(t.Partitions) {
			leaders[t.Partitions[l.Partition].Leader] = true
		}
	}
	for id := range leaders {
		if id < 0 {
			causes = append(causes, "some partitions have no leader")
		} else {
			causes = append(causes, fmt.Sprintf("broker %d did not report the offsets of the partitions that it leads", id))
		}
	}
	return causes
}

// measureLags reads the positions of this broker's groups, and asks the leaders what follows each position.
func (lm *LagMeter) measureLags(scope lagScope) lagMeasurement {
	scope.partitionsMax = min(scope.partitionsMax, lm.rowsMax())
	m := lagMeasurement{claim: lm.memory.Lag.Claim()}
	stored := lm.groupPositions(scope, &m.claim)
	m.loading, m.omittedGroups, m.truncated = !stored.complete, stored.omittedGroups, stored.omittedGroups > 0
	img := lm.image()
	lags := make([]GroupLag, 0, m.claim.Bytes()/lagRowBytes)
	var places []Place
	add := func(topic *metadata.Topic, l GroupLag) {
		switch {
		case topic == nil || l.Partition < 0 || int(l.Partition) >= len(topic.Partitions): // the partition does not exist
		case scope.monitored && deadletter.IsProgress(img, l.Group, topic.Name):
		case len(lags) == scope.partitionsMax:
			m.truncated = true
		default:
			l.Topic = topic.Name
			lags = append(lags, l)
			places = append(places, Place{topic, l.Partition, l.Committed})
		}
	}
	for _, g := range stored.offsets {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				add(img.TopicByID(t.TopicID), GroupLag{Group: g.Group, Partition: p.Partition, Committed: p.Offset})
			}
		}
	}
	for _, s := range stored.shares {
		l := GroupLag{Group: s.GroupID, Partition: s.Partition, Committed: s.StartOffset, Share: true, Completed: int64(s.Complete)}
		add(img.TopicByID(s.TopicID), l)
	}
	unread := lm.UnreadAt(places)
	m.known = lags[:0]
	for i, l := range lags {
		var ok bool
		if l.Unread, ok = unread[places[i]]; !ok {
			m.unknown = append(m.unknown, l)
			continue
		}
		l.subtractCompleted()
		m.known = append(m.known, l)
	}
	sortLags(m.known)
	sortLags(m.unknown)
	return m
}

func sortLags(lags []GroupLag) { slices.SortFunc(lags, compareLags) }

func compareLags(x, y GroupLag) int {
	return cmp.Or(cmp.Compare(x.Group, y.Group), cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
}

// UnreadAt asks the leaders about the records that follow each place. The result lacks the places whose leader did not answer.
func (lm *LagMeter) UnreadAt(places []Place) map[Place]Unread {
	byLeader := map[int32][]Place{}
	seen := make(map[Place]bool, len(places))
	for _, p := range places {
		if leader := p.Topic.Partitions[p.Partition].Leader; leader >= 0 && !seen[p] {
			byLeader[leader] = append(byLeader[leader], p)
			seen[p] = true
		}
	}
	own := byLeader[lm.id]
	delete(byLeader, lm.id)
	remote := lm.askForUnread(byLeader)
	all := make(map[Place]Unread, len(seen))
	keep := func(places []Place, answers []*Unread) {
		for i, u := range answers {
			if u != nil {
				all[places[i]] = *u
			}
		}
	}
	keep(own, lm.ownUnread(own))
	for _, got := range remote.Gather() {
		if got.Err != nil {
			lm.log.Debug("failed to get offsets for group lag", "broker", got.From, "error", got.Err)
		}
		keep(byLeader[got.From], got.Value)
	}
	return all
}

// ownUnread answers for places on this broker. An entry is nil if the broker does not lead the partition. All are nil while a disk hangs.
func (lm *LagMeter) ownUnread(places []Place) []*Unread {
	all, err := UnlessDiskHangs(lm.diskWait, func() []*Unread { return lm.readUnread(places) })
	if err != nil {
		return make([]*Unread, len(places))
	}
	return all
}

func (lm *LagMeter) readUnread(places []Place) []*Unread {
	all := make([]*Unread, len(places))
	budget := int64(lagBytesMax)
	for i, p := range places {
		if p.Topic == nil {
			continue
		}
		if r := lm.replicas.Partition(p.Topic.Name, p.Partition); r != nil && r.TopicID() == p.Topic.ID {
			log := r.Log()
			if bounds, err := r.Bounds(); log != nil && err == nil {
				all[i] = new(unreadIn(log, bounds, p.Offset, r.StoredFor, &budget))
			}
		}
	}
	return all
}

// unreadIn describes the records of a log from an offset on. It does not count those below the log start offset,
// since they cannot be read. It subtracts the bytes that it scans from budget.
func unreadIn(log *storage.Log, b storage.Bounds, offset int64, storedFor findings.StoredFor, budget *int64) Unread {
	u := Unread{LogStart: int64(b.Start), LastStable: int64(b.Stable), LogEnd: int64(b.HighWatermark), Exact: true}
	u.BeyondEnd = storage.Offset(offset) > log.EndOffset()
	from := max(storage.Offset(offset), b.Start)
	if from >= b.HighWatermark {
		return u
	}
	next, readErr := inspect.NextRecord(log, from, b.HighWatermark)
	if next.Offset >= b.HighWatermark {
		return u
	}
	// A remote record gets the largest timestamp of its segment, so that a scrape never waits for remote storage.
	if ms, ok := remotelog.Of(log).MaxTimestampAt(next.Offset); ok {
		next.Timestamp = ms
	}
	u.Records = int64(b.HighWatermark - next.Offset)
	u.Exact = false
	if n, exact, scanned, err := inspect.CountRecords(log, next.Offset, b.HighWatermark, *budget); err == nil {
		noTransactions := !next.Transactional && b.Stable == b.HighWatermark
		u.Records = n
		u.Exact = n == 0 || (exact && readErr == nil && noTransactions)
		*budget -= scanned
	}
	if u.Records > 0 {
		u.First, u.Seconds = int64(next.Offset), ageSeconds(next.Timestamp)
		least, most := storedFor(next.Offset)
		u.WaitSeconds = new(min(max(u.Seconds, least.Seconds()), most.Seconds()))
	}
	return u
}

// ageSeconds is the age of a timestamp, or 0 if there is none.
func ageSeconds(ms int64) float64 {
	if ms < 0 {
		return 0
	}
	return max(time.Since(time.UnixMilli(ms)), 0).Seconds()
}

// These bound the partitions of one answer of /groups/lag, and those of them that it shows as stuck.
const lagsShownMax, stuckShownMax = 100_000, 1000

// showLags answers GET /groups/lag[?group=G] on the admin listener.
func (a *Server) showLags(w http.ResponseWriter, r *http.Request) {
	type response struct {
		Complete   bool       `json:"complete"`
		Partitions []GroupLag `json:"partitions"`
		Stuck      []Stuck    `json:"stuck,omitempty"`
		Missing    []string   `json:"missing,omitempty"` // why coordinators or leaders have not answered
	}
	// The others are asked first. Two brokers that each held their claim and asked the other would wait until their timeouts.
	others := ask[response](a.peers, r, a.peers.of(r), nil)
	shownMax := min(lagsShownMax, a.Lag.rowsMax())
	m := a.Lag.measureLags(lagScope{only: r.FormValue("group"), partitionsMax: shownMax, topicsMax: unlimited})
	defer m.claim.Release()
	lags, complete, missing := m.known, m.complete(), a.Lag.explainGaps(m)
	stuck := a.Lag.FindStuck(r.FormValue("group"), lags)
	for _, got := range others {
		lags, stuck = append(lags, got.Value.Partitions...), append(stuck, got.Value.Stuck...)
		missing = append(missing, got.Value.Missing...)
		complete = complete && got.Err == nil && got.Value.Complete
		if got.Err != nil {
			missing = append(missing, got.Err.Error())
		}
	}
	if a.lacksCoordinator() {
		complete = false
		missing = append(missing, noCoordinator)
	}
	lags = slices.DeleteFunc(lags, func(l GroupLag) bool { return hiddenLag(r, l) })
	stuck = slices.DeleteFunc(stuck, func(s Stuck) bool { return hiddenLag(r, s.Lag()) })
	sortLags(lags)
	sortStuck(stuck)
	slices.Sort(missing)
	missing = slices.Compact(missing)
	stuck = stuck[:min(len(stuck), stuckShownMax)]
	writeLongJSON(w, response{complete && len(lags) <= shownMax, []GroupLag{}, stuck, missing}, lags[:min(len(lags), shownMax)])
}

const noCoordinator = "some groups have no coordinator: a partition of " + coordinator.OffsetsTopic + " is offline"

// lacksCoordinator reports whether a partition of the offsets topic has no leader, so that no broker answers for its groups.
func (a *Server) lacksCoordinator() bool {
	t := a.node.Image().Topic(coordinator.OffsetsTopic)
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader < 0 })
}

// A Position is a group's committed offset, or a share group's start offset.
type Position struct {
	Group     string `json:"group"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// Positions returns the positions in a topic of the groups that this broker coordinates. An error says that some are missing.
func (lm *LagMeter) Positions(topic *metadata.Topic) (all []Position, err error) {
	claim := lm.memory.Lag.Claim()
	defer claim.Release()
	stored := lm.groupPositions(lagScope{partitionsMax: min(lagsShownMax, lm.rowsMax()), topicsMax: unlimited}, &claim)
	for _, g := range stored.offsets {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic.Name && p.Offset >= 0 {
					all = append(all, Position{g.Group, p.Partition, p.Offset})
				}
			}
		}
	}
	for _, s := range stored.shares {
		if s.TopicID == topic.ID {
			all = append(all, Position{s.GroupID, s.Partition, s.StartOffset})
		}
	}
	if !stored.complete {
		err = errors.New(lm.loadingCause())
	}
	return all, err
}
