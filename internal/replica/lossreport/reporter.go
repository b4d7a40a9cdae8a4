package lossreport

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
)

// FileName is the file in a log directory that holds the waiting losses, as one line of JSON each. It exists only while some wait.
const FileName = "unreported-losses"

const (
	sendTimeout   = 30 * time.Second
	retryInterval = time.Second
)

// Options are what a Reporter needs.
type Options struct {
	FS vfs.FS
	// Dirs are the node's directories. The first that can be written takes a loss.
	Dirs []string
	// Stored reports whether this node's metadata has the loss with that id.
	Stored func(id string) bool
	// Send returns nil once the controller has committed the losses.
	Send func(context.Context, []metadata.Loss) error
	Log  *slog.Logger
}

// A Reporter keeps losses until the controller has them.
type Reporter struct {
	o   Options
	due chan struct{}

	// mu guards the fields below, and the files. No other lock of the broker is taken under it.
	mu      lock.Mutex
	waiting []metadata.Loss
	onDisk  map[string]bool // by id, for every waiting loss
	files   map[string]bool // those that may exist
}

// Open reads the losses that an earlier run could not deliver.
func Open(o Options) *Reporter {
	r := &Reporter{o: o, due: make(chan struct{}, 1), onDisk: map[string]bool{}, files: map[string]bool{}}
	for _, dir := range o.Dirs {
		name := path.Join(dir, FileName)
		data, err := vfs.ReadFile(o.FS, name)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				o.Log.Warn("cannot read the losses that wait for the controller", "file", name, "error", err)
			}
			continue
		}
		r.files[name] = true
		for line := range bytes.Lines(data) {
			r.load(name, bytes.TrimSpace(line))
		}
	}
	return r
}

func (r *Reporter) load(name string, line []byte) {
	if len(line) == 0 {
		return
	}
	var l metadata.Loss
	if err := json.Unmarshal(line, &l); err != nil || l.Cause == "" {
		r.o.Log.Warn("skipping a damaged line among the losses that wait for the controller", "file", name, "error", err)
		return
	}
	r.onDisk[r.add(l).ID()] = true
}

// Report hands a loss over, and fills in its time. It waits for one fsync, and never for the network. If it fails, the loss is
// still delivered, unless the process ends first. Reporting a loss again does nothing.
func (r *Reporter) Report(l metadata.Loss) error {
	if r.o.Stored(l.ID()) {
		return nil
	}
	l.TimeMs = time.Now().UnixMilli()
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, waits := r.onDisk[l.ID()]; !waits {
		guard.LossReport.Error(r.o.Log, "acknowledged records may be lost", "partition", fmt.Sprintf("%s-%d", l.Topic, l.Partition),
			"from", l.From, "to", l.To, "cause", l.Cause, "certain", l.Certain, "detail", l.Detail)
	}
	l = r.add(l.Shortened())
	select {
	case r.due <- struct{}{}:
	default:
	}
	if r.onDisk[l.ID()] {
		return nil
	}
	if err := r.store(l); err != nil { // keeps I1
		return fmt.Errorf("storing a loss of records: %w", err)
	}
	r.onDisk[l.ID()] = true
	return nil
}

// add returns the waiting loss that stands for l. mu is held. keeps I3
func (r *Reporter) add(l metadata.Loss) metadata.Loss {
	if _, waits := r.onDisk[l.ID()]; waits {
		return l
	}
	if len(r.waiting) > metadata.LossesMax {
		return r.waiting[metadata.LossesMax]
	}
	if len(r.waiting) == metadata.LossesMax && l.Cause != metadata.LossUnlisted {
		l = metadata.UnlistedLoss(l)
	}
	r.waiting = append(r.waiting, l)
	r.onDisk[l.ID()] = false
	return l
}

// store appends the loss to the file of the first directory that takes it. mu is held.
func (r *Reporter) store(l metadata.Loss) error {
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	line := slices.Concat([]byte("\n"), text, []byte("\n")) // the first newline ends a line that a crash has torn
	var failures []error
	for _, dir := range r.o.Dirs {
		name := path.Join(dir, FileName)
		r.files[name] = true
		if err = appendSynced(r.o.FS, name, line); err == nil {
			return nil
		}
		failures = append(failures, err)
	}
	return errors.Join(failures...)
}

func appendSynced(fsys vfs.FS, name string, data []byte) (err error) {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, size); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// Waiting returns the losses that the controller does not have yet.
func (r *Reporter) Waiting() []metadata.Loss {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.waiting)
}

// Run delivers losses until ctx ends.
func (r *Reporter) Run(ctx context.Context) {
	failing := false
	for ctx.Err() == nil {
		due, retry := r.due, (<-chan time.Time)(nil)
		err := r.deliver(ctx)
		if err != nil {
			due, retry = nil, time.After(retryInterval)
		}
		if err != nil && !failing && ctx.Err() == nil {
			r.o.Log.Warn("cannot report lost records to the controller yet", "error", err)
		}
		failing = err != nil
		select {
		case <-ctx.Done():
		case <-due:
		case <-retry:
		}
	}
}

// deliver sends the waiting losses once.
func (r *Reporter) deliver(ctx context.Context) error {
	sent := r.Waiting()
	if len(sent) > 0 {
		ctx, cancel := context.WithTimeout(ctx, sendTimeout)
		defer cancel()
		if err := r.o.Send(ctx, sent); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range sent {
		delete(r.onDisk, l.ID())
	}
	r.waiting = slices.Delete(r.waiting, 0, len(sent))
	if len(r.waiting) > 0 { // keeps I2
		return nil
	}
	for name := range r.files {
		// A file that stays is harmless: the next start reports its losses again.
		if err := r.o.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			r.o.Log.Warn("cannot remove the file of reported losses", "file", name, "error", err)
		}
	}
	clear(r.files)
	return nil
}
