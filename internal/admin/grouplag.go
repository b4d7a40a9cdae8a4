package admin

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// A GroupLag is how far a group is behind on one partition: what is committed, in one moment for all groups of a coordinator, and where
// the partition begins and ends, in one later moment. The order matters. Who commits has read: at that moment its offset was not beyond
// what the partition showed, and what it shows only grows, so the later moment has it too, and no lag is negative. In the other order
// a consumer could read and commit in between, and would be ahead of the end. (A client may commit any number it likes, beyond the end
// too: that is no lag.)
type GroupLag struct {
	Group      string  `json:"group"`
	Topic      string  `json:"topic"`
	Partition  int32   `json:"partition"`
	Committed  int64   `json:"committed"`
	LogStart   int64   `json:"logStartOffset"`
	LastStable int64   `json:"lastStableOffset"`
	LogEnd     int64   `json:"logEndOffset"`
	Records    int64   `json:"records"` // that a consumer may see and has not committed
	Exact      bool    `json:"exact"`   // false: offsets are counted, of which compaction may have emptied some
	Seconds    float64 `json:"seconds"` // age of the first of these records; 0 when there is none

	// For a share group, Committed is the start offset, and Completed counts the acknowledged and archived offsets above it.
	Share     bool  `json:"share,omitempty"`
	Completed int64 `json:"completed,omitempty"`
}

// lagBytesMax bounds what one look at all groups may read of compacted partitions whose records have not been counted before. The next
// look gets further, since counts are remembered.
const lagBytesMax = 64 << 20

// GroupLags returns the lag of the groups that this broker coordinates, or only of the one named, on at most limit partitions.
// complete is false if there are more, or if a partition's leader did not answer.
func (a *Server) GroupLags(limit int, only string) (lags []GroupLag, complete bool) {
	lags = []GroupLag{}
	budget, seen := int64(lagBytesMax), 0
	offsets := a.node.Groups.CommittedOffsets(only, limit)
	shares, complete := a.shareProgress(only, limit)
	img := a.node.Image()
	remote := map[int32][]GroupLag{} // by leader
	add := func(topic *metadata.Topic, l GroupLag) {
		if topic == nil || l.Partition < 0 || int(l.Partition) >= len(topic.Partitions) {
			return
		}
		if seen++; seen > limit {
			return
		}
		l.Topic = topic.Name
		if r := a.node.Replicas.Partition(l.Topic, l.Partition); r != nil && r.TopicID() == topic.ID {
			log := r.Log()
			if b, err := r.Bounds(); log != nil && err == nil {
				lags = append(lags, lagOf(log, b, l, &budget))
				return
			}
		}
		leader := topic.Partitions[l.Partition].Leader
		remote[leader] = append(remote[leader], l)
	}
	for _, g := range offsets {
		for _, t := range g.Topics {
			for _, p := range t.Partitions {
				add(img.TopicByID(t.TopicID), GroupLag{Group: g.Group, Partition: p.Partition, Committed: p.Offset})
			}
		}
	}
	for _, s := range shares {
		add(img.TopicByID(s.TopicID), GroupLag{Group: s.GroupID, Partition: s.Partition, Committed: s.StartOffset, Share: true, Completed: int64(s.Complete)})
	}
	lags = append(lags, a.remoteLags(img, remote)...)
	for i := range lags {
		lags[i].subtractCompleted()
	}
	sortLags(lags)
	return lags, complete && len(lags) == seen
}

func sortLags(lags []GroupLag) {
	slices.SortFunc(lags, func(x, y GroupLag) int {
		return cmp.Or(cmp.Compare(x.Group, y.Group), cmp.Compare(x.Topic, y.Topic), cmp.Compare(x.Partition, y.Partition))
	})
}

// lagOf fills in what the partition says. What was deleted cannot be read any more: it is no lag.
func lagOf(log *storage.Log, b storage.Bounds, l GroupLag, budget *int64) GroupLag {
	end := b.Stable
	l.LastStable, l.LogEnd, l.LogStart, l.Exact = int64(end), int64(b.HighWatermark), int64(b.Start), true
	at := max(storage.Offset(l.Committed), storage.Offset(l.LogStart))
	if at >= end {
		return l
	}
	l.Records = int64(end - at)
	if n, exact, looked, err := inspect.CountRecords(log, at, end, *budget); err == nil {
		l.Records, l.Exact = n, exact
		*budget -= looked
	} else {
		l.Exact = false
	}
	if l.Records == 0 {
		return l
	}
	ms, exists, err := nextTimestamp(log, at, end)
	if err != nil {
		l.Exact = false
		return l
	}
	if !exists {
		l.Records, l.Exact = 0, true
	}
	l.Seconds = ageSeconds(ms)
	return l
}

// lagsShownMax bounds the partitions of one answer of /groups/lag.
const lagsShownMax = 100_000

// showLags answers GET /groups/lag[?group=G] on the admin listener.
func (a *Server) showLags(w http.ResponseWriter, r *http.Request) {
	lags, complete := a.GroupLags(lagsShownMax, r.FormValue("group"))
	type response struct {
		Complete   bool       `json:"complete"`
		Partitions []GroupLag `json:"partitions"`
		Missing    []string   `json:"missing,omitempty"` // why coordinators were not asked
	}
	var missing []string
	for _, got := range ask[response](a, r, a.peers(r), nil) {
		lags = append(lags, got.Value.Partitions...)
		complete = complete && got.Err == nil && got.Value.Complete
		if got.Err != nil {
			missing = append(missing, got.Err.Error())
		}
	}
	if a.lacksCoordinator() {
		complete, missing = false, append(missing, noCoordinator)
	}
	lags = slices.DeleteFunc(lags, func(l GroupLag) bool { return hiddenLag(r, l) })
	sortLags(lags)
	writeJSON(w, response{complete && len(lags) <= lagsShownMax, lags[:min(len(lags), lagsShownMax)], missing})
}

const noCoordinator = "some groups have no coordinator: a partition of " + coordinator.OffsetsTopic + " is offline"

// lacksCoordinator reports whether there may be groups for which no broker answers.
func (a *Server) lacksCoordinator() bool {
	t := a.node.Image().Topic(coordinator.OffsetsTopic)
	return t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return p.Leader < 0 })
}

// groupSeriesMax bounds the partitions that the metrics show one by one for groups: each has three series.
const groupSeriesMax = 1000

// lagMetrics show how far groups are behind.
type lagMetrics struct {
	server                  *Server
	committed, records, age *prometheus.Desc
	complete, beyondEnd     *prometheus.Desc
}

func newLagMetrics(a *Server) *lagMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	of := []string{"group", "topic", "partition"}
	return &lagMetrics{
		server:    a,
		committed: desc("quire_group_committed_offset", "Offset that a group has committed.", of...),
		records:   desc("quire_group_lag_records", "Readable records after a group's committed offset, or after the log start offset if that is higher.", of...),
		age:       desc("quire_group_lag_seconds", "Age of the first record that a group has not consumed; 0 if there is none.", of...),
		beyondEnd: desc("quire_group_offsets_beyond_log_end", "Reported committed offsets that are beyond the log end offset."),
		complete:  desc("quire_group_lag_complete", "1 if the lag of every committed offset is reported, 0 if there are too many or a leader did not respond."),
	}
}

// Describe makes the collector an unchecked one: its series depend on what groups there are.
func (m *lagMetrics) Describe(chan<- *prometheus.Desc) {}

func (m *lagMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels...)
	}
	lags, complete := m.server.GroupLags(groupSeriesMax, "")
	beyondEnd := 0.0
	for _, l := range lags {
		if l.Committed > l.LogEnd {
			beyondEnd++
		}
		partition := strconv.Itoa(int(l.Partition))
		gauge(m.committed, float64(l.Committed), l.Group, l.Topic, partition)
		gauge(m.records, float64(l.Records), l.Group, l.Topic, partition)
		gauge(m.age, l.Seconds, l.Group, l.Topic, partition)
	}
	gauge(m.beyondEnd, beyondEnd)
	whole := 0.0
	if complete {
		whole = 1
	}
	gauge(m.complete, whole)
}
