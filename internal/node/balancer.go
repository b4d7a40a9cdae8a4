package node

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// loadEvery is the interval of a broker's load reports while operations run. Each replica adds loadPerReplica.
	loadEvery, loadPerReplica = 250 * time.Millisecond, 500 * time.Microsecond
	// loadEveryIdle is the interval while the automatic balancer only watches.
	loadEveryIdle = 3 * time.Second
)

func (n *Node) balancerSettings(img *metadata.Image) balancer.Settings {
	return balancer.SettingsOf(img, n.static)
}

// load describes this broker's directories.
func (n *Node) load() *balancer.Load {
	n.replicas.OpenDeferred(n.running)
	img := n.image()
	load := &balancer.Load{Broker: n.id, Offset: int64(img.Offset()), Moving: len(n.mover.FutureLogs()) > 0, Failed: map[string][]int32{}}
	self := img.Broker(n.id)
	for _, info := range n.logs.Dirs() {
		for tp := range info.Failed {
			load.Failed[tp.Topic] = append(load.Failed[tp.Topic], tp.Partition)
		}
		for _, log := range info.Logs {
			if tp := log.Partition(); info.Err != nil || log.Err() != nil {
				load.Failed[tp.Topic] = append(load.Failed[tp.Topic], tp.Partition)
			}
		}
		if info.Err != nil {
			continue
		}
		_, refused := n.refusedMoves.Load(info.Path)
		d := balancer.Directory{
			Path: info.Path, Volume: info.Usage.Volume, Total: info.Usage.Total, Free: info.Usage.Usable, Freeing: info.Freeing, Sizes: map[string]map[int32]int64{},
			Closed: refused || self != nil && slices.Contains(self.CordonedDirectories, kmeta.UUID(info.ID)),
		}
		for _, log := range info.Logs {
			tp := log.Partition()
			if d.Sizes[tp.Topic] == nil {
				d.Sizes[tp.Topic] = map[int32]int64{}
			}
			d.Sizes[tp.Topic][tp.Partition] = log.Size()
		}
		load.Directories = append(load.Directories, d)
	}
	return load
}

// reportLoad tells the active controller of this broker's load while the balancer needs it, and moves replicas between
// directories as the controller answers.
func (n *Node) reportLoad() {
	needed := func(img *metadata.Image) bool { return img.Balancing() || n.balancerSettings(img).Auto }
	var started []balancer.DirectoryMove
	for n.running.Err() == nil {
		if !n.image().Operations().Rebalance {
			n.endDirectoryMoves(started)
			started = nil
			n.refusedMoves.Clear()
		}
		img, err := n.published.Await(n.running, needed)
		if err != nil {
			return
		}
		if len(n.mover.FutureLogs()) == 0 {
			for _, failed := range n.endDirectoryMoves(started) {
				n.log.Warn("a move between log directories failed, so this rebalance leaves the directory out", "directory", failed)
				n.refusedMoves.Store(failed, true)
			}
			started = nil
		}
		moves, err := n.sendLoad()
		if err != nil {
			n.log.Debug("cannot report the load to the active controller", "error", err)
		}
		for _, m := range moves {
			if log := n.logs.Log(storage.TopicPartition{Topic: m.Topic, Partition: m.Partition}); log != nil {
				n.mover.Move(log, m.To)
				started = append(started, m)
			}
		}
		peer.Sleep(n.running, loadEvery+time.Duration(len(n.logs.Logs()))*loadPerReplica, nil)
		if !img.Balancing() {
			idle, cancel := context.WithTimeout(n.running, loadEveryIdle)
			_, _ = n.published.Await(idle, (*metadata.Image).Balancing) // the next report is due either way
			cancel()
		}
	}
}

func (n *Node) sendLoad() (moves []balancer.DirectoryMove, err error) {
	body, err := json.Marshal(n.load())
	if err == nil {
		body, err = n.toController.ReportLoad(n.running, body)
	}
	if err == nil {
		err = json.Unmarshal(body, &moves)
	}
	return moves, err
}

// endDirectoryMoves cancels those of the moves that have not arrived, and returns their directories.
func (n *Node) endDirectoryMoves(moves []balancer.DirectoryMove) (unreached []string) {
	for _, m := range moves {
		if log := n.logs.Log(storage.TopicPartition{Topic: m.Topic, Partition: m.Partition}); log != nil && path.Dir(log.Dir()) != path.Clean(m.To) {
			n.mover.Move(log, path.Dir(log.Dir()))
			unreached = append(unreached, m.To)
		}
	}
	return unreached
}

// directoryMoveRate is the limit of moves between directories. A rebalance adds its own.
func (n *Node) directoryMoveRate() int64 {
	img := n.image()
	rate := n.dynamic(img).Logs.MoveBytesPerSecond
	if img.Operations().Rebalance {
		rate = min(rate, n.balancerSettings(img).Throttle)
	}
	return rate
}

// stopIfDecommissioned stops the node cleanly once the cluster has let it go.
func (n *Node) stopIfDecommissioned() {
	_, err := n.published.Await(n.running, func(img *metadata.Image) bool {
		if img.Broker(n.id) != nil {
			return false
		}
		former, ok := img.FormerBroker(n.id)
		return ok && (len(former.Directories) == 0 || slices.ContainsFunc(n.usableDirectories(), func(id [16]byte) bool { return slices.Contains(former.Directories, id) }))
	})
	if err == nil {
		n.removeLastRecords()
		n.log.Info("this node was decommissioned and stops")
		go func() { // Close waits for this goroutine, and returns its error to the owner too
			ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
			defer cancel()
			_ = n.Close(ctx)
		}()
	}
}
