package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/consumer"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/coordinator/group/share"
	"github.com/quire-log/quire/internal/coordinator/group/streams"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// Callers of a Shard need no other import for these.
type (
	Client         = core.Client
	Consumer       = core.Consumer
	Roster         = core.Roster
	Record         = core.Record
	Entry          = core.Entry
	Producer       = core.Producer
	Effect         = core.Effect
	Event          = core.Event
	EventKind      = core.EventKind
	Refusal        = core.Refusal
	SharePartition = share.Partition
)

// EventBeyondEnd reports committed offsets beyond the log end offset.
const EventBeyondEnd = core.EventBeyondEnd

// Options configure a Shard.
type Options struct {
	Config Config
	// Image returns the current metadata, which is never nil.
	Image func() *metadata.Image
	// OnEvent receives the groups' events, and may be nil. It must not call the Shard.
	OnEvent func(Event)
	// NewID returns the random part of a member id. Nil means kmeta.RandomUUID.
	NewID func() kmeta.UUID
	// NoMemory reports whether a commit may not create a group now. It may be nil.
	NoMemory func() bool
}

// A Shard is the groups and offsets of one partition of __consumer_offsets.
type Shard struct {
	// Shares and Streams serve the requests that only their protocol has.
	Shares  *share.Groups
	Streams *streams.Groups

	classics  *classic.Groups
	consumers *consumer.Groups
	offsets   *offsets.Store

	env      core.Env
	config   Config
	loaded   bool
	noMemory func() bool
	groups   map[string]*group
	recent   *group // the group of the last replayed offset, or nil
	watched  watched

	shareGroups map[string]*share.Group // those among groups
}

// NewShard returns an empty Shard. The caller replays the log and then calls Loaded.
func NewShard(o Options) *Shard {
	if o.NewID == nil {
		o.NewID = kmeta.RandomUUID
	}
	if o.OnEvent == nil {
		o.OnEvent = func(Event) {}
	}
	s := &Shard{noMemory: o.NoMemory, config: o.Config, groups: map[string]*group{}, shareGroups: map[string]*share.Group{}}
	s.env = core.Env{Directory: directory{s}, Image: o.Image, NewID: o.NewID, OnEvent: o.OnEvent, TopicChanges: 1, NameChanges: 1}
	s.classics = classic.NewGroups(&s.env, &s.config.Classic)
	s.consumers = consumer.NewGroups(&s.env, &s.config.Consumer, &s.config.Classic)
	s.Shares = share.NewGroups(&s.env, &s.config.Share)
	s.Streams = streams.NewGroups(&s.env, &s.config.Streams)
	s.offsets = offsets.NewStore(&s.env, &s.config.Offsets)
	return s
}

// SetConfig changes the configuration from the next event on. Timers that run keep their deadlines.
func (s *Shard) SetConfig(c Config) { s.config = c }

// Loaded ends loading: timers begin to run, counted from now.
func (s *Shard) Loaded(now time.Time) {
	s.loaded = true
	s.offsets.Loaded()
	for _, g := range s.groups {
		g.loaded(now)
	}
}

// Unload answers all held requests with NOT_COORDINATOR. The caller must still call Then, with an error, for Effects whose
// records were being appended.
func (s *Shard) Unload() {
	for _, g := range s.groups {
		if g.classic != nil {
			g.classic.AnswerAll(kerr.NotCoordinator.Code)
		}
	}
	s.env.StopAll()
	s.loaded = false
}

// Tick fires one timer that is due. It returns the zero Effect if there is none.
func (s *Shard) Tick(now time.Time) Effect {
	t := s.env.Expired(now)
	if t == nil {
		return Effect{}
	}
	return t.Fire(now)
}

// NextTimer returns when Tick must next be called. It may be early, never late.
func (s *Shard) NextTimer() (time.Time, bool) {
	if invariants.Enabled { // callers ask after each event
		s.checkInvariants()
	}
	return s.env.NextDue()
}

// OnImage applies a metadata change. Any records that this requires come from a later Tick.
func (s *Shard) OnImage(now time.Time, d *metadata.Delta) {
	s.watched.forget()
	if len(d.Created)+len(d.Deleted)+len(d.Changed) > 0 {
		s.env.TopicChanges++
	}
	if len(d.Created)+len(d.Deleted) > 0 {
		s.env.NameChanges++
	}
	for _, t := range d.Deleted {
		for _, name := range s.offsets.TopicDeleted(t) {
			s.env.Arm(&s.groups[name].cleanup, now)
		}
		for _, g := range s.shareGroups {
			g.TopicDeleted(now, t)
		}
	}
}
