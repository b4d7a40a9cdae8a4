package erase

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
)

// The places of a Copy, other than the path of a directory.
const (
	PlaceReplica = "replica"
	PlaceRemote  = "remote store"
	PlaceLogDirs = "log directories" // only with an error
)

// A Copy is what a scan found in one place.
type Copy struct {
	Partition int32  `json:"partition"` // -1 for PlaceLogDirs
	Place     string `json:"place"`
	Leader    bool   `json:"leader,omitempty"` // the replica is the leader, so its broker has also scanned any remote segments
	Records   int64  `json:"records"`          // the number of records that have one of the keys
	Keys      []byte `json:"keys,omitempty"`   // the distinct digests of those records' keys; only Count sets it
	Error     string `json:"error,omitempty"`  // why Records may be too low
	// KeySchemas has Tombstone.KeySchema for each key that has one, by the position of its digest among Keys. Only Count sets it.
	KeySchemas map[int][]byte `json:"key_schemas,omitempty"`
	// TextKeys means that Count has met no key that is encoded; see serde.Field.IsEncoded. 0.8.0 never sets it.
	TextKeys bool `json:"text_keys,omitempty"`
	// Whole means that a directory was also searched beyond the end positions of the requests. Older releases stop at them.
	Whole bool `json:"whole,omitempty"`
}

// Progress is the state of a scan.
type Progress struct {
	Bytes  int64  `json:"bytes"`
	Done   bool   `json:"done"`
	Copies []Copy `json:"copies,omitempty"`
}

const (
	// topicScansMax is less than scansMax, so that the scans of one topic do not keep those of others from starting.
	topicScansMax = 4
	scansMax      = 16
	// scanLifetime is how long a scan continues after its client has last polled.
	scanLifetime = 30 * time.Second
	pollWait     = time.Second
)

// A scan is a Count or a Verify that runs in the background while its client polls for the result.
type scan struct {
	topic  kmeta.UUID
	bytes  atomic.Int64 // read so far
	cancel context.CancelFunc
	polled chan struct{}
	done   chan struct{}
	copies []Copy // set before done is closed
}

// A scanFunc does the work of a scan.
type scanFunc func(context.Context, *scan) []Copy

// poll starts the named scan unless it is running, and waits up to pollWait for its result. keeps I4
func (e *Eraser) poll(ctx context.Context, topic kmeta.UUID, name string, run scanFunc) (Progress, error) {
	s, err := e.startScan(topic, name, run)
	if err != nil {
		return Progress{}, err
	}
	select {
	case s.polled <- struct{}{}:
	default:
	}
	select {
	case <-s.done:
		e.endScan(name, s)
		return Progress{Bytes: s.bytes.Load(), Done: true, Copies: s.copies}, nil
	case <-time.After(pollWait):
	case <-ctx.Done():
	}
	return Progress{Bytes: s.bytes.Load()}, nil
}

// startScan returns the running scan with the given name, or starts one.
func (e *Eraser) startScan(topic kmeta.UUID, name string, run scanFunc) (*scan, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	ofTopic := 0
	for _, s := range e.scans {
		if s.topic == topic {
			ofTopic++
		}
	}
	if s := e.scans[name]; s != nil {
		return s, nil
	}
	tooMany := len(e.scans) >= scansMax || ofTopic >= topicScansMax
	if e.ctx.Err() != nil || tooMany {
		return nil, fmt.Errorf("the broker is stopping, or runs %d scans already: %w", len(e.scans), kerr.ThrottlingQuotaExceeded)
	}
	ctx, cancel := context.WithCancel(e.ctx)
	s := &scan{topic: topic, cancel: cancel, polled: make(chan struct{}, 1), done: make(chan struct{})}
	e.scans[name] = s
	e.running.Go(func() {
		defer close(s.done)
		s.copies = run(ctx, s)
	})
	e.running.Go(func() {
		defer e.endScan(name, s)
		for {
			select {
			case <-s.polled:
			case <-time.After(scanLifetime):
				return
			case <-ctx.Done():
				return
			}
		}
	})
	return s, nil
}

// endScan cancels a scan, and frees its name unless a newer scan has taken it.
func (e *Eraser) endScan(name string, s *scan) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s.cancel()
	if e.scans[name] == s {
		delete(e.scans, name)
	}
}
