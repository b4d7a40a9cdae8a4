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

// Options are what a Shard needs of its surroundings.
type Options struct {
	Config Config
	// Image is the cluster as of now. Never nil.
	Image func() *metadata.Image
	// OnEvent hears what happens to groups; nil: nobody listens. It must not call the Shard.
	OnEvent func(Event)
	// NewID draws the random part of member ids; nil: kmeta.RandomUUID.
	NewID func() kmeta.UUID
}

// A Shard is the groups and offsets of one partition of __consumer_offsets.
type Shard struct {
	// Shares and Streams serve the requests that only their protocol has.
	Shares  *share.Groups
	Streams *streams.Groups

	classics  *classic.Groups
	consumers *consumer.Groups
	offsets   *offsets.Store

	env     core.Env
	config  Config
	loaded  bool
	groups  map[string]*group
	recent  *group // one of groups, or nil: of the offset that was replayed last
	watched watched
}

// NewShard returns one that is to be loaded.
func NewShard(o Options) *Shard {
	if o.NewID == nil {
		o.NewID = kmeta.RandomUUID
	}
	if o.OnEvent == nil {
		o.OnEvent = func(Event) {}
	}
	s := &Shard{config: o.Config, groups: map[string]*group{}}
	s.env = core.Env{Directory: directory{s}, Image: o.Image, NewID: o.NewID, OnEvent: o.OnEvent}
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

// Unload answers everything that waits with NOT_COORDINATOR. Effects whose records were under way still want their Then, with an
// error.
func (s *Shard) Unload() {
	for _, g := range s.groups {
		if g.classic != nil {
			g.classic.AnswerAll(kerr.NotCoordinator.Code)
		}
	}
	s.env.StopAll()
	s.loaded = false
}

// Tick does what one timer that is due asks for; the zero Effect if none is.
func (s *Shard) Tick(now time.Time) Effect {
	t := s.env.Expired(now)
	if t == nil {
		return Effect{}
	}
	return t.Fire(now)
}

// NextTimer is when Tick has something to do. It may be early, never late.
func (s *Shard) NextTimer() (time.Time, bool) {
	if invariants.Enabled { // callers ask after each event
		s.checkInvariants()
	}
	return s.env.NextDue()
}

// OnImage hears of a new image: what is to be done because of it, NextTimer and Tick say.
func (s *Shard) OnImage(now time.Time, d *metadata.Delta) {
	s.watched.forget()
	for _, g := range s.groups {
		for _, t := range d.Deleted {
			if g.offsets.TopicDeleted(t) {
				s.env.Arm(&g.cleanup, now)
			}
		}
		if g.other != nil {
			g.other.OnImage(now, d)
		}
	}
}
