package agent

import (
	"context"
	"encoding/json"
	"log/slog"
	"path"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const (
	// loadEvery is the interval of a broker's load reports while operations run.
	loadEvery = 250 * time.Millisecond
	// loadPerReplica lengthens that interval for each replica, because a larger report costs more.
	loadPerReplica = 500 * time.Microsecond
	// loadEveryIdle is the interval of the reports while the automatic balancer is on and no operation runs.
	loadEveryIdle = 3 * time.Second
)

// Options are the parts of a broker that an Agent uses.
type Options struct {
	NodeID   int32
	Image    *watch.Value[*metadata.Image]
	Settings func(*metadata.Image) balancer.Settings
	Logs     *logdir.Manager
	Mover    *logmove.Mover
	// OpenDeferred opens the logs that were left closed at startup. Their sizes are unknown until they are open.
	OpenDeferred func()
	// Report sends the body of a private.LoadKey request to the active controller, and returns the body of the response.
	Report func(ctx context.Context, body []byte) ([]byte, error)
	Log    *slog.Logger
}

// An Agent acts for the balancer on one broker.
type Agent struct {
	o       Options
	refused sync.Map // the paths of the log directories to which a move has failed (I3)
}

// New returns an Agent that does not run yet.
func New(o Options) *Agent { return &Agent{o: o} }

// Load returns the sizes and the free space of the broker's log directories.
func (a *Agent) Load() *balancer.Load {
	a.o.OpenDeferred()
	img := a.o.Image.Load()
	load := &balancer.Load{Broker: a.o.NodeID, Offset: int64(img.Offset()), Moving: a.moving(), Failed: map[string][]int32{}}
	for _, info := range a.o.Logs.Dirs() {
		for tp := range info.Failed {
			load.Failed[tp.Topic] = append(load.Failed[tp.Topic], tp.Partition)
		}
		for _, log := range info.Logs {
			if info.Err != nil || log.Err() != nil {
				tp := log.Partition()
				load.Failed[tp.Topic] = append(load.Failed[tp.Topic], tp.Partition)
			}
		}
		if info.Err == nil {
			load.Directories = append(load.Directories, a.describe(info))
		}
	}
	return load
}

func (a *Agent) moving() bool { return len(a.o.Mover.FutureLogs()) > 0 }

func (a *Agent) describe(info logdir.DirInfo) balancer.Directory {
	_, refused := a.refused.Load(info.Path)
	d := balancer.Directory{
		Path: info.Path, Volume: info.Usage.Volume, Total: info.Usage.Total, Free: info.Usage.Usable, Freeing: info.Freeing,
		Sizes: map[string]map[int32]int64{}, Closed: refused || info.Cordoned, Unwritable: !info.Disk.TakesWrites(),
	}
	for _, log := range info.Logs {
		tp := log.Partition()
		if d.Sizes[tp.Topic] == nil {
			d.Sizes[tp.Topic] = map[int32]int64{}
		}
		d.Sizes[tp.Topic][tp.Partition] = log.Size()
	}
	return d
}

// Run reports the load while the balancer needs it, and starts the moves between log directories that the controller returns. Run
// returns when ctx ends.
func (a *Agent) Run(ctx context.Context) {
	needed := func(img *metadata.Image) bool { return img.Balancing() || a.o.Settings(img).Auto } // keeps I1
	var started []balancer.DirectoryMove
	for ctx.Err() == nil {
		if !a.o.Image.Load().Operations().Rebalance { // keeps I2
			a.endMoves(started)
			started = nil
			a.refused.Clear()
		}
		img, err := a.o.Image.Await(ctx, needed)
		if err != nil {
			return
		}
		if !a.moving() {
			for _, failed := range a.endMoves(started) {
				a.o.Log.Warn("a move between log directories failed, so this rebalance leaves the directory out", "directory", failed)
				a.refused.Store(failed, true)
			}
			started = nil
		}
		moves, err := a.report(ctx)
		if err != nil {
			a.o.Log.Debug("cannot report the load to the active controller", "error", err)
		}
		for _, m := range moves {
			if log := a.logOf(m); log != nil {
				a.o.Mover.Move(log, m.To)
				started = append(started, m)
			}
		}
		timing.SleepOrWake(ctx, loadEvery+time.Duration(len(a.o.Logs.Logs()))*loadPerReplica, nil)
		if !img.Balancing() {
			idle, cancel := context.WithTimeout(ctx, loadEveryIdle)
			_, err := a.o.Image.Await(idle, (*metadata.Image).Balancing)
			cancel()
			if err != nil && ctx.Err() != nil { // a mere timeout means that the next report is due
				return
			}
		}
	}
}

func (a *Agent) report(ctx context.Context) (moves []balancer.DirectoryMove, _ error) {
	request, err := json.Marshal(a.Load())
	if err != nil {
		return nil, err
	}
	response, err := a.o.Report(ctx, request)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(response, &moves)
	return moves, err
}

func (a *Agent) logOf(m balancer.DirectoryMove) *storage.Log {
	return a.o.Logs.Log(storage.TopicPartition{Topic: m.Topic, Partition: m.Partition})
}

// endMoves cancels the moves that have not finished, and returns their target directories.
func (a *Agent) endMoves(moves []balancer.DirectoryMove) (unreached []string) {
	for _, m := range moves {
		if log := a.logOf(m); log != nil && path.Dir(log.Dir()) != path.Clean(m.To) {
			a.o.Mover.Move(log, path.Dir(log.Dir()))
			unreached = append(unreached, m.To)
		}
	}
	return unreached
}

// MoveRate returns the byte rate limit of moves between log directories. During a rebalance, the balancer's throttle applies too.
func (a *Agent) MoveRate(configured int64) int64 {
	if img := a.o.Image.Load(); img.Operations().Rebalance {
		return min(configured, a.o.Settings(img).Throttle)
	}
	return configured
}

// AwaitDecommission returns nil once the cluster has decommissioned this broker. An earlier broker with the same id does not count.
func (a *Agent) AwaitDecommission(ctx context.Context) error {
	_, err := a.o.Image.Await(ctx, func(img *metadata.Image) bool {
		if img.Broker(a.o.NodeID) != nil {
			return false
		}
		former, ok := img.FormerBroker(a.o.NodeID)
		return ok && (len(former.Directories) == 0 || former.Had(a.usableDirectories()))
	})
	return err
}

func (a *Agent) usableDirectories() (ids []kmeta.UUID) {
	for _, d := range a.o.Logs.Dirs() {
		if d.Err == nil {
			ids = append(ids, kmeta.UUID(d.ID))
		}
	}
	return ids
}
