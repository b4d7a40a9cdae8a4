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
	DirectoryID kmeta.UUID // of the metadata directory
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
	// StaticVoters are the voters while the log names none.
	StaticVoters []kmeta.QuorumVoter
	// Bootstrap are the addresses of controller.quorum.bootstrap.servers that are other nodes.
	Bootstrap []string
	// HasPartitions means that the node has been part of a cluster, so that it never founds one with other voters.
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
	// Err is why this node has left the quorum for good.
	Err error
}

// A Quorum is one node's part in the quorum, as a voter or as an observer. It is safe for concurrent use.
type Quorum struct {
	o      Options
	log    *metalog.Log
	status *watch.Value[Status]
	pool   *peer.Pool
	writes chan struct{} // held from a decision to its commit
	inbox  chan func()   // inputs from other voters, in the order of their arrival
	// formerVoters has a message whose sender is to be told of a recovery.
	formerVoters chan *message
	// notices has a message that says that this node's quorum was replaced.
	notices chan *message

	// startedSole means that this node was the only voter at its start, and has committed its log by itself.
	startedSole bool

	report    atomic.Pointer[report]
	observers observerTable
	successor atomic.Pointer[successor]
	answers   atomic.Uint64 // counts the voters' answers to heartbeats
	refusals  rate.Sometimes

	unreachable atomic.Bool // see SetUnreachable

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
	electionDue  bool              // the disk was too full to write election
	leaderChange record.Batch      // the first batch of this node's last epoch as leader
	fetched      bool              // the current input of raft is a Fetch response
	snapshot     *metalog.Snapshot // of that response, if any
	peers        map[int32]*peerState
	rejoin       *rejoinState // nil: the log is complete (I6)
	campaign     *time.Timer  // nil: no early election is planned
	deferring    bool         // this node has given up its current pre-vote for another voter's
	pushedAt     time.Time    // when the leader last sent a raft message
	// leaderlessSince is when this node last knew a leader, or else its start.
	leaderlessSince time.Time
	needSnapshot    bool
	fetchedFrom     leaderHint
	problem         error // why the last search for the leader failed
	stalled         bool
	err             error
}

// Open reads quorum-state and finds the voters. A sole voter's log is replayed when it returns.
func Open(ctx context.Context, o Options) (*Quorum, error) {
	q := &Quorum{o: o, log: o.Log, pool: peer.NewPool(o.Dialer), writes: make(chan struct{}, 1), peers: map[int32]*peerState{}}
	q.mu.held = make(chan struct{}, 1)
	q.inbox, q.refusals.Interval = make(chan func(), inboxLength), 10*time.Second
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
	} else if len(q.seeds()) == 0 || o.Controller && len(o.Endpoints) == 0 {
		return nil, fmt.Errorf("the metadata log has the voters %s, and this node is %s: to be one of several nodes it needs a controller listener and "+
			"controller.quorum.bootstrap.servers; a single node needs its former node.id and directory.id in meta.properties", q.voters, q.self())
	} else if err := q.loadRejoin(stored); err != nil {
		return nil, err
	}
	q.status = watch.New(Status{Epoch: q.election.LeaderEpoch, Leader: -1, Voters: q.voters})
	q.publishReport(q.status.Load())
	q.ctx, q.cancel = context.WithCancel(context.Background())
	return q, q.restartRaft()
}

// Start takes part in elections and follows the leader. A sole voter leads when it returns.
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
		q.background.Go(q.hearNotices)
	}
	return err
}

// Status is replaced whenever it changes.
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
		s.Leader = nodeID(q.raft.BasicStatus().Lead)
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
