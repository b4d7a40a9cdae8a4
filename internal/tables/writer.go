package tables

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables/iceberg"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

const (
	// passesMax bounds the memory and the temporary files, however many tables there are.
	passesMax = 4
	// passInterval is the time between the passes of a table that keeps up, and retryInterval that after a failure that may pass.
	passInterval, retryInterval = 30 * time.Second, 3 * time.Second
	searchInterval              = 10 * time.Second // for new topics
	// The tables that are behind share roundTime, so that another waits about as long for its pass. Each gets at least sliceMin.
	roundTime, sliceMin = 15 * time.Second, 200 * time.Millisecond
)

// Options of a Writer.
type Options struct {
	Store   objectstore.Atomic
	Cluster *transfer.Cluster
	// Registry returns nil if there is none. It is called only for a record that needs one.
	Registry func(context.Context) (*serde.Registry, error)
	Chooses  func(topic string) bool
	// Keep is how long rows stay. Like Content, it replaces what a table has stored, unless it is zero.
	Keep    time.Duration
	Content Content
	// Continue names the topics whose tables go on after what has stopped them, if a user can accept that.
	Continue []string
	// Once ends Run when each table has what its topic had at the start.
	Once bool
	// Confirm is asked before a shorter Keep removes rows.
	Confirm func(question string) error
	Now     func() time.Time
}

// Progress is what a Writer has done for one table.
type Progress struct {
	Topic                string
	Rows, Flawed, Erased int64 // a flawed row has an error
	Dropped              int64 // the rows of damaged files
	Lag                  int64 // offsets, at the last pass
	// Complete is a time before which the table has all records of its topic. It is zero until that is known.
	Complete time.Time
	Deleted  bool  // the topic does not exist
	Err      error // of the last pass
}

// A Writer keeps the tables of one store.
type Writer struct {
	o      Options
	tables []*table // those that Start has found
	slots  chan struct{}
	busy   atomic.Int64 // tables that have a slot, or wait for one

	mu        sync.Mutex
	progress  map[string]Progress
	searchErr error
}

// Start finds the topics and their tables. It changes no table, and fails if the options do not go with one.
func Start(ctx context.Context, o Options) (*Writer, error) {
	w, err := find(ctx, o)
	if err != nil {
		return nil, err
	}
	if err := w.checkTables(ctx); err != nil {
		return nil, err
	}
	return w, iceberg.CheckStore(ctx, o.Store)
}

func find(ctx context.Context, o Options) (*Writer, error) {
	w := &Writer{o: o, slots: make(chan struct{}, passesMax), progress: map[string]Progress{}}
	var names []string
	err := o.Cluster.Retry(ctx, nil, func() (err error) {
		names, err = w.topics(ctx)
		return err
	})
	if err != nil {
		return nil, err
	}
	stored, err := List(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	if len(stored) == 0 && len(names) == 0 && o.Keep == 0 {
		return nil, NeedsKeep(o.Store)
	}
	w.tables = w.addNew(slices.Concat(names, slices.DeleteFunc(stored, func(name string) bool { return !o.Chooses(name) })))
	return w, nil
}

// List returns the names of a store's tables, in order.
func List(ctx context.Context, store objectstore.Atomic) ([]string, error) {
	objects, err := store.List(ctx, "")
	names := map[string]bool{}
	for _, o := range objects {
		if name, isVersion := iceberg.TableOf(o.Key); isVersion {
			names[name] = true
		} else if _, isVersion := iceberg.TableOf("/" + o.Key); isVersion {
			return nil, fmt.Errorf("%s is one table: give the URL without its last part", store.Location())
		}
	}
	return slices.Sorted(maps.Keys(names)), err
}

func (w *Writer) topics(ctx context.Context) ([]string, error) {
	v, err := w.o.Cluster.View(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Topics)), func(name string) bool { return !w.o.Chooses(name) }), nil
}

// addNew returns a table for each name that has none.
func (w *Writer) addNew(names []string) (added []*table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, name := range names {
		if _, known := w.progress[name]; !known {
			t := &table{Options: &w.o, name: name, accepts: slices.Contains(w.o.Continue, name), done: Progress{Topic: name}}
			w.progress[name], added = t.done, append(added, t)
		}
	}
	return added
}

// checkTables leaves a table that cannot be loaded to its pass.
func (w *Writer) checkTables(ctx context.Context) error {
	var loading errgroup.Group
	loading.SetLimit(passesMax)
	removed := make([]string, len(w.tables))
	for i, t := range w.tables {
		loading.Go(func() error {
			if err := t.load(ctx); err != nil && !errors.Is(err, iceberg.ErrNoTable) {
				return nil
			}
			removed[i], t.isConfirmed = t.shortening(), true
			return t.checkOptions()
		})
	}
	if err := loading.Wait(); err != nil {
		return err
	}
	removed = slices.DeleteFunc(removed, func(rows string) bool { return rows == "" })
	if len(removed) > 0 {
		return w.o.Confirm(fmt.Sprintf("With --keep %s, remove %s now?", units.FormatDuration(w.o.Keep), strings.Join(removed, ", and ")))
	}
	return nil
}

// Progress returns that of each table, by name.
func (w *Writer) Progress() []Progress {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.SortedFunc(maps.Values(w.progress), func(a, b Progress) int { return strings.Compare(a.Topic, b.Topic) })
}

// SearchErr returns why the last search for new topics has failed, or nil.
func (w *Writer) SearchErr() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.searchErr
}

// Run works until ctx ends, or with Once until each table is complete or has failed. Progress has the errors.
func (w *Writer) Run(ctx context.Context) {
	var working sync.WaitGroup
	defer working.Wait()
	if w.o.Once {
		for _, t := range w.tables {
			working.Go(func() { w.catchUp(ctx, t) })
		}
		return
	}
	for added := w.tables; ; {
		for _, t := range added {
			working.Go(func() { w.follow(ctx, t) })
		}
		if !timing.Sleep(ctx, searchInterval) {
			return
		}
		names, err := w.topics(ctx)
		added = w.addNew(names)
		w.mu.Lock()
		w.searchErr = err
		w.mu.Unlock()
	}
}

func (w *Writer) follow(ctx context.Context, t *table) {
	for {
		began := time.Now()
		_, err := w.pass(ctx, t)
		pause := passInterval - time.Since(began)
		switch {
		case client.IsTransient(err):
			pause = retryInterval
		case err != nil:
			pause = passInterval
		case t.done.Lag > 0:
			pause = 0
		}
		if !timing.Sleep(ctx, pause) || ctx.Err() != nil {
			return
		}
	}
}

func (w *Writer) catchUp(ctx context.Context, t *table) {
	var goal *topic
	var progress int64
	for isComplete := false; !isComplete; {
		err := w.o.Cluster.Retry(ctx, func() int64 { return progress }, func() error {
			found, err := w.pass(ctx, t)
			if goal == nil {
				goal = found
			}
			progress = t.done.Rows
			if errors.Is(err, iceberg.ErrConflict) {
				progress = time.Now().UnixNano() // the other writer's
			}
			return err
		})
		if err != nil {
			t.done.Err = err
			w.publish(t)
			return
		}
		isComplete = t.done.Lag == 0 || t.state.lag(goal) == 0
	}
}

// pass gives a table its turn, and publishes the result.
func (w *Writer) pass(ctx context.Context, t *table) (*topic, error) {
	w.busy.Add(1)
	defer w.busy.Add(-1)
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	slice := roundTime
	if !w.o.Once {
		slice = max(roundTime*passesMax/time.Duration(max(w.busy.Load(), passesMax)), sliceMin)
	}
	began := w.o.Now()
	found, err := t.pass(ctx, slice)
	if errors.Is(err, iceberg.ErrConflict) {
		err = client.Transient(err)
	}
	if err == nil && t.done.Lag == 0 {
		t.done.Complete = began
	}
	if ctx.Err() == nil {
		t.done.Err = err
	}
	w.publish(t)
	return found, err
}

func (w *Writer) publish(t *table) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.progress[t.name] = t.done
}
