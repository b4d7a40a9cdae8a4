package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/transfer"
)

// silentAfter is the age of a heartbeat from which on its mirror is said not to run.
const silentAfter = 5 * time.Second

// A Status describes the mirror into a cluster.
type Status struct {
	Running bool   `json:"running"`
	Process string `json:"process,omitempty"`
	From    string `json:"from,omitempty"`
	Source  string `json:"source_cluster,omitempty"`
	// Home is "source" or "target". It is empty if that is not stored or not decided.
	Home     string        `json:"home,omitempty"`
	LastSeen time.Time     `json:"last_seen,omitzero"`
	Topics   []TopicStatus `json:"topics"`
	Warnings []string      `json:"warnings,omitempty"`
	// Failures counts the Warnings that are failures of periodic work. Only Mirror.Status sets it.
	Failures int `json:"-"`
	// GroupsCopied is the last time of which the target has all group offsets. Only Mirror.Status sets it, if it copies any.
	GroupsCopied time.Time `json:"-"`
}

// The states of a TopicStatus besides those of private.MirrorState.
const (
	Waiting  = "waiting"  // it continues when its cause ends
	Stopped  = "stopped"  // it needs an operator
	Reserved = "reserved" // it has no copy, and clients cannot create it
)

// A TopicStatus describes a copy, or a topic that has moved away.
type TopicStatus struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	State      string `json:"state"`
	// Cluster is the source of a copy, or where a topic has moved to.
	Cluster string `json:"cluster"`
	// LagRecords counts offsets, which include transaction markers. It is nil if it is not known.
	LagRecords *int64 `json:"lag_records"`
	// LagSeconds is the age of CompleteUntil.
	LagSeconds *float64 `json:"lag_seconds"`
	// CompleteUntil is the last time of which the copy has all records. It is zero during the first copy.
	CompleteUntil time.Time `json:"complete_until,omitzero"`
	Reason        string    `json:"reason,omitempty"`
	Fix           string    `json:"fix,omitempty"`

	Transactions bool `json:"-"`
}

func (r Run) IsRunning() bool {
	return r.ID != "" && !r.Ended && time.Since(time.UnixMilli(r.Time)) < silentAfter
}

func NewStatus(r Run) Status {
	s := Status{Running: r.IsRunning(), Process: r.Process, From: r.From, Source: r.Source, Topics: []TopicStatus{}}
	if r.ID != "" {
		s.LastSeen = time.UnixMilli(r.Time).UTC()
	}
	if s.Running {
		s.Warnings = r.Warnings
	}
	return s
}

func NewTopicStatus(name string, partitions int, m private.Mirror, p Progress, r Run) TopicStatus {
	s := TopicStatus{Topic: name, Partitions: partitions, State: string(m.State), Cluster: m.Cluster, Transactions: p.Transactions}
	if m.State == private.Moved {
		s.Reason = "read-only since the switch to cluster " + m.Cluster
	}
	if !m.State.IsCopy() {
		return s
	}
	complete, now := cmp.Or(p.Complete, r.Time), time.Now().UnixMilli()
	if p == (Progress{}) {
		complete = m.Created
	}
	if complete != m.Created {
		s.CompleteUntil = time.UnixMilli(complete).UTC()
	}
	if fresh := now-r.Time < 2*HeartbeatInterval.Milliseconds(); fresh && r.IsRunning() && m.State == private.Mirroring {
		s.LagRecords, now = p.Lag, r.Time
	}
	s.LagSeconds = new(float64(max(now-complete, 0)) / 1000)
	s.Reason, s.Fix = m.Finding, m.Fix
	switch {
	case m.State != private.Mirroring:
		s.Reason, s.Fix = "the topic is being opened", "if quire mirror promote or failover is not running, run it again"
	case m.Stopped:
		s.State = Stopped
	case !r.IsRunning():
		s.State = Waiting
	case p.Waiting != "":
		s.State, s.Reason, s.Fix = Waiting, p.Waiting, ""
	case p.Lag == nil: // it has just begun
		s.State = Waiting
	}
	return s
}

// nameStatus describes a name that has no copy.
func nameStatus(name string, target Survey) TopicStatus {
	m := target.Kept[name]
	s := TopicStatus{Topic: name, Partitions: len(PartitionsOf(target.View, name)), State: Reserved, Cluster: m.Cluster}
	switch {
	case m.State == private.Promoted:
		s.State, s.Reason = string(m.State), "handed over and without its copy; only quire mirror reserve has it copied again"
	case target.Has(name):
		s.Reason, s.Fix = "another topic is in the way of the copy", "delete that topic, or keep it with quire mirror failover TOPIC"
	default:
		s.Reason, s.Fix = "there is no copy yet", "run the mirror, or give the name to clients with quire mirror failover TOPIC"
	}
	return s
}

// ReadStatus describes the mirror into target. If source is not nil, the lag in records is read from both clusters.
func ReadStatus(ctx context.Context, source, target *transfer.Cluster) (s Status, _ error) {
	l, err := OpenLink(ctx, source, target)
	if err != nil {
		return s, err
	}
	err = target.Retry(ctx, nil, func() error {
		from, to, err := l.Survey(ctx)
		if err == nil {
			names := to.Names(func(s private.MirrorState) bool { return s != "" })
			s, _, err = l.Status(ctx, from, to, Sorted(names, slices.Collect(maps.Keys(to.Kept))))
		}
		return err
	})
	return s, err
}

func (l *Link) Status(ctx context.Context, source, target Survey, names []string) (s Status, last Run, _ error) {
	err := l.State.Read(ctx, func(t *Table) {
		last = Get[Run](t, RunKey)
		s = NewStatus(last)
		if r := Get[Role](t, RoleKey); r.Peer != "" && r.Peer == last.Source && !r.Undecided {
			s.Home = map[bool]string{true: "target", false: "source"}[r.Home]
		}
		for _, name := range names {
			d := target.Described[name]
			if d.Mirror.State == "" {
				s.Topics = append(s.Topics, nameStatus(name, target))
				continue
			}
			stored := Get[Progress](t, ProgressKey(d.ID))
			s.Topics = append(s.Topics, NewTopicStatus(name, len(PartitionsOf(target.View, name)), d.Mirror, stored, last))
		}
	})
	chosen, patternErr := last.Selection.Compile()
	if err := cmp.Or(err, patternErr); err != nil {
		return s, last, err
	}
	for i := range s.Topics {
		if t := &s.Topics[i]; t.State == Waiting && s.Running && !chosen.Topic(t.Topic) {
			t.State, t.Reason, t.Fix = Waiting, "the running mirror's patterns leave it out", "add it with --topic, or promote or delete it"
		}
	}
	if l.Source != nil {
		err = l.measureLag(ctx, source, target, s.Topics)
	}
	return s, last, err
}

func (l *Link) measureLag(ctx context.Context, source, target Survey, topics []TopicStatus) error {
	if err := l.CheckSource(source, target, target.Names(private.MirrorState.IsCopy)); err != nil {
		return err
	}
	lags := map[string]*int64{}
	for i, t := range topics {
		if m := target.Described[t.Topic].Mirror; m.State.IsCopy() && !m.Stopped && IsSourceOf(source.Topics[t.Topic], m) {
			lags[t.Topic] = new(int64)
			topics[i].LagRecords = lags[t.Topic]
		}
	}
	names := slices.Collect(maps.Keys(lags))
	copied, copiedErr := l.Target.Offsets(ctx, target.View, client.HighWatermark, names...)
	starts, startsErr := l.Source.Offsets(ctx, source.View, client.LogStart, names...)
	ends, endsErr := l.Source.Offsets(ctx, source.View, client.HighWatermark, names...)
	for p, end := range ends {
		*lags[p.Topic] += max(end-max(copied[p], starts[p]), 0)
	}
	return cmp.Or(copiedErr, startsErr, endsErr)
}
