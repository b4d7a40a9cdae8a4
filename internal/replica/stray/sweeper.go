package stray

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	// sweepInterval is the least time between two sweeps.
	sweepInterval = 5 * time.Second
	// costFactor makes the pause after a long sweep longer, up to pauseMax.
	costFactor = 20
	pauseMax   = time.Minute
)

// Brokers sends a request to a broker, which may be this one.
type Brokers interface {
	Request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// Options of a Sweeper.
type Options struct {
	NodeID    int32
	Logs      *logdir.Manager
	Image     func() *metadata.Image
	ConfigFor func(img *metadata.Image, topic string) storage.Config
	Deletions *Deletions
	Brokers   Brokers
	Log       *slog.Logger
}

// A Sweeper applies the rule on one node. It is safe for concurrent use.
type Sweeper struct {
	o Options

	sweeping chan struct{}       // holds a token during Sweep
	contents map[string]*content // by directory; guarded by sweeping

	mu   lock.Mutex
	kept map[string]error // why the last sweep kept each directory
}

// New returns a Sweeper that does nothing until it is called.
func New(o Options) *Sweeper {
	return &Sweeper{o: o, sweeping: make(chan struct{}, 1), contents: map[string]*content{}}
}

// Run sweeps until ctx ends. keeps I3
func (s *Sweeper) Run(ctx context.Context) {
	for {
		began := time.Now()
		s.Sweep(ctx)
		pause := min(max(costFactor*time.Since(began), sweepInterval), pauseMax)
		if !timing.Sleep(ctx, pause) {
			return
		}
	}
}

// Sweep removes what may be removed now. List shows what it kept or failed to remove, and what it could not search.
func (s *Sweeper) Sweep(ctx context.Context) {
	select {
	case s.sweeping <- struct{}{}:
		defer func() { <-s.sweeping }()
	case <-ctx.Done():
		return
	}
	all, _ := s.o.Logs.Leftovers() // List returns the error
	kept := map[string]error{}
	for _, l := range all {
		if ctx.Err() != nil {
			return
		}
		if err := s.sweep(ctx, l); err != nil {
			kept[l.Dir.Name()] = err
		}
	}
	maps.DeleteFunc(s.contents, func(dir string, _ *content) bool { return kept[dir] == nil })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = kept
}

// sweep removes a directory if the rule allows it, and otherwise returns why it stays. It returns nil for a directory that is
// in use, or that logdir is about to remove.
func (s *Sweeper) sweep(ctx context.Context, l logdir.Leftover) error {
	img := s.o.Image()
	topic := l.TopicID
	switch {
	case l.InUse:
		return nil
	case l.Kind == logfile.DirDeleted:
		if l.Err == nil && !s.leaving(img) && !s.exact(img, l) {
			return nil // logdir removes it after its delay
		}
		return s.remove(l, "its replica was deleted")
	case l.Err != nil:
		return l.Err
	case s.o.Deletions.hasTopic(topic):
		return s.remove(l, "its topic was deleted")
	}
	d, err := s.unexpiredContent(ctx, img, l)
	if err != nil {
		return err
	}
	if l.IsTail() {
		return s.sweepTail(ctx, img, l, d)
	}
	if err := s.whyKept(ctx, img, l, d); err != nil {
		return err
	}
	return s.removeUnasked(l, "it has no record that its partition lacks")
}

// leaving reports whether this broker is being decommissioned, or has been.
func (s *Sweeper) leaving(img *metadata.Image) bool {
	_, former := img.FormerBroker(s.o.NodeID)
	return former || slices.Contains(img.Operations().Decommission, s.o.NodeID)
}

// exact reports whether the directory's topic has retention.exact.
func (s *Sweeper) exact(img *metadata.Image, l logdir.Leftover) bool {
	t := img.TopicByID(l.TopicID)
	if t == nil {
		return false
	}
	config := s.o.ConfigFor(img, t.Name)
	return config.Exact()
}

// unexpiredContent returns a directory's content, after it has removed the segments that retention.exact no longer keeps. keeps I4
func (s *Sweeper) unexpiredContent(ctx context.Context, img *metadata.Image, l logdir.Leftover) (*content, error) {
	d := s.contents[l.Dir.Name()]
	if d == nil {
		segments, err := readSegments(ctx, l.Dir)
		if err != nil {
			return nil, err
		}
		d = &content{dir: l.Dir, segments: segments, found: time.Now()}
		s.contents[l.Dir.Name()] = d
	}
	if !s.exact(img, l) {
		return d, nil
	}
	oldestKept := time.Now().UnixMilli() - s.o.ConfigFor(img, img.TopicByID(l.TopicID).Name).RetentionMs
	var unexpired []segment
	for _, segment := range d.segments {
		if segment.newest >= oldestKept {
			unexpired = append(unexpired, segment)
		} else if err := l.Dir.Remove(segment.name); err != nil {
			return nil, err
		}
	}
	if len(unexpired) < len(d.segments) {
		if err := l.Dir.Sync(); err != nil {
			return nil, err
		}
		d.segments = unexpired
	}
	return d, nil
}

const removedMessage = "removed a directory that is no replica"

// remove completes a deletion that an operator has asked for.
func (s *Sweeper) remove(l logdir.Leftover, cause string) error {
	if err := s.removeFiles(l); err != nil {
		return err
	}
	s.o.Log.Info(removedMessage, "directory", l.Dir.Name(), "bytes", l.Bytes, "cause", cause)
	return nil
}

// removeUnasked removes a directory on this broker's own evidence.
func (s *Sweeper) removeUnasked(l logdir.Leftover, cause string) error {
	if err := s.removeFiles(l); err != nil {
		return err
	}
	guard.StrayRemoval.Info(s.o.Log, removedMessage, "directory", l.Dir.Name(), "bytes", l.Bytes, "cause", cause)
	return nil
}

func (s *Sweeper) removeFiles(l logdir.Leftover) error {
	err := s.o.Logs.RemoveLeftover(l)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("it cannot be removed: %w", err)
	}
	return nil
}

// A Directory holds records and is no replica.
type Directory struct {
	Path      string `json:"path"`
	Kind      string `json:"kind"` // stray, future or delete
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	// Kept means that it may stay until an operator removes it.
	Kept   bool   `json:"kept"`
	Reason string `json:"reason"`
	// Tail means that it has the records which a replica truncated after an election.
	Tail bool `json:"tail,omitempty"`
	// Held means that it cannot be removed until the loss of its partition is acknowledged.
	Held bool `json:"held,omitempty"`
}

// Kinds are the values of Directory.Kind.
var Kinds = []string{"stray", "future", "delete"}

// List returns the directories. The error names the log directories that could not be searched. keeps I1
func (s *Sweeper) List() ([]Directory, error) {
	leftovers, err := s.o.Logs.Leftovers()
	var all []Directory
	for _, l := range leftovers {
		all = append(all, s.describe(l))
	}
	return all, err
}

func (s *Sweeper) describe(l logdir.Leftover) Directory {
	d := Directory{Path: l.Dir.Name(), Kind: string(l.Kind[1:]), Topic: l.Partition.Topic, Partition: l.Partition.Partition, Bytes: l.Bytes}
	d.Tail, d.Held = l.IsTail(), isHeld(s.o.Image(), l)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch cause := s.kept[d.Path]; {
	case l.InUse:
		d.Reason = "a move between log directories needs it"
	case cause != nil:
		d.Kept, d.Reason = true, cause.Error()
	case l.Kind == logfile.DirDeleted:
		d.Reason = "it is removed after log.segment.delete.delay.ms"
	default:
		d.Kept, d.Reason = true, "it has not been compared with its partition yet"
	}
	return d
}

// Remove removes the directories at the paths, for an operator who has seen them in List. It leaves out those that allowed refuses.
func (s *Sweeper) Remove(paths []string, allowed func(topic string) bool) error {
	leftovers, _ := s.o.Logs.Leftovers() // List returns the error
	var errs []error
	for _, l := range leftovers {
		switch {
		case !slices.Contains(paths, l.Dir.Name()) || !allowed(l.Partition.Topic):
		case isHeld(s.o.Image(), l): // keeps I7
			errs = append(errs, fmt.Errorf("%s may have the records of a loss that is not acknowledged", l.Dir.Name()))
		default:
			errs = append(errs, s.remove(l, "an operator asked for it"))
		}
	}
	return errors.Join(errs...)
}

// OfTopic returns the directories that may hold records of a topic or of an earlier one with its name, for an erasure.
// It first removes the -delete directories among them.
func (s *Sweeper) OfTopic(name string, id kmeta.UUID) (left []logdir.Leftover, _ error) {
	all, err := s.o.Logs.Leftovers()
	img := s.o.Image()
	for _, l := range all {
		own := l.TopicID
		ofOtherTopic := own != id && img.TopicByID(own) != nil
		if (!l.MayBeOf(name) && (own != id || own == kmeta.UUID{})) || ofOtherTopic {
			continue
		}
		if l.Kind == logfile.DirDeleted && s.remove(l, "keys of its topic were erased") == nil {
			continue
		}
		left = append(left, l) // logdir keeps the error of a failed removal
	}
	return left, err
}
