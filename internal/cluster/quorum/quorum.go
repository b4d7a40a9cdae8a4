package quorum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/wire/peer"
)

type (
	Offset = record.Offset
	Epoch  = record.Epoch
)

// ErrNotLeader means that this node does not lead the quorum. A write that was under way may still be committed.
var ErrNotLeader = errors.New("this node is not the active controller")

// Options of a node's part in the quorum.
type Options struct {
	NodeID      int32
	DirectoryID kmeta.UUID // the id of the metadata log directory
	ClusterID   string
	FS          vfs.FS
	Log         *metalog.Log
	Logger      *slog.Logger
	Dialer      *peer.Dialer
	Timers      Timers

	Controller bool                  // process.roles has controller
	Listener   string                // the first of controller.listener.names
	Endpoints  []kmeta.VoterEndpoint // this node's controller listeners, as advertised
	// Disk, if not nil, reports the state of the metadata disk without waiting for it.
	Disk func() (slow, stalled bool)
	// HostGuessed means that the configuration names no host for Listener, so that Endpoints have the machine's name.
	HostGuessed bool
	// StaticVoters are the voters from the configuration. They apply while the log has no voters record.
	StaticVoters []kmeta.QuorumVoter
	// Bootstrap are the addresses of controller.quorum.bootstrap.servers that are other nodes.
	Bootstrap []string
	// HasPartitions means that the node stores partitions. It has then been part of a cluster, and never starts a new one with other
	// voters.
	HasPartitions bool
}

// A Status is what a node knows of the quorum.
type Status struct {
	Epoch         Epoch
	Leader        int32  // -1: unknown
	LeaderAddress string // "": unknown
	// Active means that this node leads and has committed a record of its epoch.
	Active             bool
	HighWatermark, End Offset
	Voters             *VoterSet
	// Stalled means that the last write found the disk full, so that this node's metadata falls behind.
	Stalled bool
	// Unheard means that this voter fetches the log, because the leader does not reach it.
	Unheard bool
	// Err is the reason why this node has left the quorum until its restart, or nil.
	Err error
}

// LeaderTarget is the leader at LeaderAddress.
func (s Status) LeaderTarget() peer.Target {
	return peer.Target{Node: s.Leader, Address: s.LeaderAddress}
}

// A Quorum is one node's part in the quorum, as a voter or as an observer. It is safe for concurrent use.
type Quorum struct {
	o      Options
	log    *metalog.Log
	status *watch.Value[Status]
	pool   *peer.Pool
	writes chan struct{} // a semaphore, held from a decision to its commit
	inbox  chan func()   // inputs from other voters, in the order of their arrival
	// formerVoters queues a message from a former voter, which runNotices then notifies of the recovery.
	formerVoters chan *message
	// notices queues a recovery notice, which says that this node's quorum was replaced.
	notices chan *message

	// startedSole means that this node was the only voter at its start, and has committed its log by itself.
	startedSole bool

	report     atomic.Pointer[report]
	observers  observerTable
	successor  atomic.Pointer[successor]
	answeredMu sync.Mutex
	answeredAt map[int32]time.Time // of the voters that have answered a heartbeat lately
	answers    atomic.Uint64       // counts the voters' answers to heartbeats
	refusals   rate.Sometimes

	unreachable  atomic.Bool  // see SetUnreachable
	ownGreetings atomic.Int64 // how many messages of greetSelf have arrived

	ctx        context.Context
	cancel     context.CancelFunc
	background sync.WaitGroup

	// mu guards the fields below. It is held over writes to the disk, but not over network calls.
	mu           diskLock
	lastWrite    time.Duration // how long the latest write to the disk took
	raft         *raft.RawNode
	stable       Offset // the log end that raft knows to be stored
	voters       *VoterSet
	election     electionState     // as in quorum-state
	leaderChange record.Batch      // the first batch of this node's last epoch as leader
	fetched      bool              // raft's current input comes from a Fetch response
	snapshot     *metalog.Snapshot // the snapshot that came with that response, if any
	peers        map[int32]*peerState
	rejoin       *rejoinState // nil unless the log may lack acknowledged records (I6)
	campaign     *time.Timer  // nil: no early election is planned
	deferring    bool         // this node has given up its current pre-vote for another voter's
	pushedAt     time.Time    // when the leader last sent a raft message
	// leaderlessSince is when this node last knew a leader, or when it started if it has known none.
	leaderlessSince time.Time
	needSnapshot    bool
	fetchedFrom     leaderHint
	problem         error      // why the last search for the leader failed
	stalledUnder    leaderHint // the leader when a write last failed; see knownLeader
	stalled         bool
	err             error
}

// Open reads quorum-state and determines the voters. On a sole voter, the whole log has been replayed when Open returns.
func Open(ctx context.Context, o Options) (*Quorum, error) {
	q := &Quorum{o: o, log: o.Log, pool: peer.NewPool(o.Dialer), writes: make(chan struct{}, 1), peers: map[int32]*peerState{}}
	q.mu.held = make(chan struct{}, 1)
	q.inbox = make(chan func(), inboxLength)
	q.refusals.Interval = 10 * time.Second
	q.observers.progress = map[replicaKey]progress{}
	q.formerVoters, q.notices = make(chan *message, 1), make(chan *message, 1)
	q.leaderlessSince = time.Now()
	if err := q.checkSuperseded(); err != nil {
		return nil, err
	}
	stored, err := q.loadElection()
	if err != nil {
		return nil, err
	}
	q.voters = q.currentVoters()
	if err := q.checkOtherLeaders(ctx); err != nil {
		return nil, err
	}
	q.startedSole = q.sole()
	if q.sole() {
		// No other node can be elected without this one's vote, so its whole log will be committed.
		q.log.Commit(q.log.End())
		if _, err := q.awaitReplay(ctx, q.log.End()); err != nil {
			return nil, err
		}
	} else if !q.canJoinOthers() {
		return nil, fmt.Errorf("the metadata log has the voters %s, and this node is %s: "+
			"to be one of several nodes it needs a controller listener and controller.quorum.bootstrap.servers; "+
			"a single node needs its former node.id and directory.id in meta.properties", q.voters, q.self())
	} else if err := q.loadRejoin(stored); err != nil {
		return nil, err
	}
	q.status = watch.New(Status{Epoch: q.election.LeaderEpoch, Leader: -1, Voters: q.voters})
	q.publishReport(q.status.Load())
	q.ctx, q.cancel = context.WithCancel(context.Background())
	return q, q.restartRaft()
}

// canJoinOthers reports whether this node knows another controller's address and, if it is a controller, has a listener of its own.
func (q *Quorum) canJoinOthers() bool {
	lacksListener := q.o.Controller && len(q.o.Endpoints) == 0
	return len(q.seeds()) > 0 && !lacksListener
}

// Start starts the goroutines that take part in elections and follow the leader. A sole voter is the leader when Start returns.
func (q *Quorum) Start() error {
	err := q.drive(func() error {
		q.pushedAt = time.Now()
		if q.sole() {
			return q.raft.Campaign()
		}
		q.greetVoters()
		return nil
	})
	if err == nil {
		q.background.Go(q.runInbox)
		q.background.Go(q.runTicks)
		q.background.Go(q.runObserver)
		q.background.Go(q.publishAddress)
		q.background.Go(q.runNotices)
		q.background.Go(q.handleNotices)
	}
	return err
}

// Status returns the node's current Status, which callers can watch for changes.
func (q *Quorum) Status() *watch.Value[Status] { return q.status }

// Log is this node's copy of the metadata log.
func (q *Quorum) Log() *metalog.Log { return q.log }

// Close leaves the quorum. It does not close the log.
func (q *Quorum) Close() {
	q.cancel()
	q.leave(ErrNotLeader)
	q.background.Wait()
	q.pool.Close()
}

// leave ends this node's part in the quorum until its restart. The first cause becomes Status.Err.
func (q *Quorum) leave(cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.err == nil {
		q.err = cause
	}
	q.publish()
}

// publish updates the status. mu is held.
func (q *Quorum) publish() {
	s := Status{
		Epoch: q.election.LeaderEpoch, Leader: -1, HighWatermark: q.log.Committed(), End: q.stable,
		Voters: q.voters, Stalled: q.stalled, Unheard: q.fetchedFrom.epoch == q.election.LeaderEpoch && q.unheard(), Err: q.err,
	}
	if q.err == nil {
		s.Leader = q.knownLeader()
		s.LeaderAddress = q.address(s.Leader)
		s.Active = s.Leader == q.o.NodeID && q.log.EpochBefore(s.HighWatermark) == s.Epoch
	}
	q.publishReport(s)
	before := q.status.Load()
	if s == before {
		return
	}
	if before.Leader >= 0 && s.Leader < 0 {
		q.leaderlessSince = time.Now()
	}
	if q.campaign != nil && (s.Leader >= 0 || s.Epoch != before.Epoch || q.err != nil) {
		q.campaign.Stop()
		q.campaign = nil
	}
	if s.Leader >= 0 && (s.Leader != before.Leader || s.Epoch != before.Epoch) && !q.sole() {
		q.o.Logger.Info("the controller quorum has a leader", "leader", s.Leader, "epoch", s.Epoch)
	}
	q.status.Store(s)
}
