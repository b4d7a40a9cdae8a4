package quorum

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// The timeouts are not round, so that no two timers of a node fire at the same instant. Their order would be random.
const (
	fetchTimeout   = electionTicks * (100*time.Millisecond + time.Microsecond)
	requestSilence = 1001 * time.Millisecond
	controllerPort = 9093
	listenerName   = "CONTROLLER"
)

// A host is a node, running or not.
type host struct {
	id         int32
	directory  kmeta.UUID
	controller bool
	disk       *disk
	process    *process // nil while it is down
	// hasPartitions means that only its metadata log was removed, so it knows that the cluster exists.
	hasPartitions bool
	// wiped is what its disk held when it was wiped, if it was. Its acknowledgements of that still count.
	wiped *metafiles.Log
	votes map[Epoch]int32 // that it has sent since it got its disk
}

// A process is one run of a node.
type process struct {
	id     int32
	file   *storage.Log
	log    *metalog.Log
	q      *Quorum
	opened atomic.Bool

	// connected is the context of its connections at the other nodes.
	connected  context.Context
	disconnect context.CancelFunc
	// replayGate, while it is not nil, stops the replay of committed batches until it is closed.
	replayGate atomic.Pointer[chan struct{}]

	operations []*operation // that have not been seen to end
	running    sync.WaitGroup
	checked    observation
}

func (h *host) endpoints() []kmeta.VoterEndpoint {
	return []kmeta.VoterEndpoint{{Name: listenerName, Host: fmt.Sprint("node", h.id), Port: controllerPort}}
}

// firstVoters are those of the configuration, or of the snapshot that formatting writes.
func (c *cluster) firstVoters() (voters []kmeta.QuorumVoter) {
	for _, h := range c.hosts[:c.voters] {
		v := kmeta.QuorumVoter{VoterID: h.id, Endpoints: h.endpoints()}
		if c.formatted {
			v.VoterDirectoryID = h.directory
		}
		voters = append(voters, v)
	}
	return voters
}

func (c *cluster) format(h *host) {
	snapshot := metadata.Snapshot{KRaftVersion: &kmeta.KRaftVersion{KRaftVersion: 1}, Voters: &kmeta.KRaftVoters{Voters: c.firstVoters()}}
	data, err := snapshot.AppendTo(nil, 0)
	expectNoError(err)
	expectNoError(h.disk.fs.MkdirAll(testDir, 0o755))
	expectNoError(vfs.WriteFile(h.disk.fs, path.Join(testDir, metalog.SnapshotID{}.Name()), data))
	expectNoError(h.disk.fs.SyncDir("."))
}

func (c *cluster) options(h *host) Options {
	o := Options{
		NodeID: h.id, DirectoryID: h.directory, ClusterID: "c", FS: orderedFS{h.disk.fs}, Logger: slog.New(slog.DiscardHandler),
		Timers: Timers{Fetch: fetchTimeout}, Controller: h.controller, Listener: listenerName, HasPartitions: h.hasPartitions,
	}
	if h.controller {
		o.Endpoints = h.endpoints()
	}
	if !c.formatted {
		o.StaticVoters = c.firstVoters()
	}
	for _, other := range c.hosts {
		if other != h && other.controller {
			o.Bootstrap = append(o.Bootstrap, endpointAddress(other.endpoints(), listenerName))
		}
	}
	return o
}

// open starts a process as package node does. After an error the caller must end it.
func (c *cluster) open(h *host) (err error) {
	p, o := &process{id: h.id}, c.options(h)
	h.process = p
	p.connected, p.disconnect = context.WithCancel(context.Background())
	config := storage.DefaultConfig()
	config.IndexBytesMax, config.RetentionMs = 256, -1
	p.file, err = storage.OpenLog(storage.LogOptions{
		FS: o.FS, Dir: testDir, Partition: storage.MetadataPartition, TopicID: metadataTopicID, Config: config, Metadata: true,
	})
	if err != nil {
		return err
	}
	// Only steps write snapshots, and each deletes the log before it unless it is the first.
	p.log, err = metalog.Open(metalog.Options{FS: o.FS, Log: p.file, Logger: o.Logger, SnapshotBytes: math.MaxInt64, Replayed: p.awaitGate})
	if err != nil {
		return err
	}
	o.Log, o.Dialer = p.log, c.network.dialer(p)
	if p.q, err = Open(context.Background(), o); err != nil {
		return err
	}
	p.opened.Store(true)
	return p.q.Start()
}

func (p *process) awaitGate(*metadata.Delta, time.Time) {
	if gate := p.replayGate.Load(); gate != nil {
		<-*gate
	}
}

func (p *process) resumeReplay() {
	if gate := p.replayGate.Swap(nil); gate != nil {
		close(*gate)
	}
}

// end stops a node's goroutines, and writes nothing.
func (c *cluster) end(h *host) {
	p := h.process
	if p == nil {
		return
	}
	h.process = nil
	if p.q != nil {
		p.q.Close()
	}
	p.running.Wait()
	p.resumeReplay()
	if p.log != nil {
		p.log.Close()
	}
	if p.file != nil {
		p.file.Abandon()
	}
	c.network.setCall(h.id, nil)
	h.disk.setFault(diskFault{})
}

func (h *host) String() string {
	p := h.process
	if p == nil {
		return fmt.Sprintf("%d: down", h.id)
	}
	s := p.q.status.Load()
	text := fmt.Sprintf("%d: %d/e%d log %d-%d hw %d %v", h.id, s.Leader, s.Epoch, p.log.Base().End, s.End, s.HighWatermark, s.Voters.IDs())
	if h.controller && p.rejoins() {
		text += " catching up"
	}
	if s.Stalled {
		text += " full"
	}
	return text
}

func (p *process) rejoins() bool {
	p.q.mu.Lock()
	defer p.q.mu.Unlock()
	return p.q.rejoin != nil
}
