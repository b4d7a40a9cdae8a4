package quorum

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// An otherLeader is another node that says it leads a quorum with this node's cluster id.
type otherLeader struct {
	address  string
	epoch    Epoch
	logStart Offset
	snapshot metalog.SnapshotID // its newest snapshot, if logStart is not 0
}

// precedes reports whether the leader belongs to a quorum that a recovery replaced.
func (l otherLeader) precedes(r metadata.Recovery) bool { return l.logStart < r.Start }

func anyLeader(otherLeader) bool { return true }

// findLeader asks all addresses at once, and returns the first leader that match accepts.
// It returns nil if no such leader answers in time.
func (q *Quorum) findLeader(ctx context.Context, addresses []string, match func(otherLeader) bool) *otherLeader {
	ctx, cancel := context.WithTimeout(ctx, q.o.Dialer.Timeout())
	defer cancel()
	found := make(chan *otherLeader, len(addresses))
	var asking sync.WaitGroup
	for _, address := range addresses {
		asking.Go(func() {
			if l := q.askIfLeader(ctx, address); l != nil && match(*l) {
				found <- l
				cancel()
			}
		})
	}
	asking.Wait()
	close(found)
	return <-found
}

// askIfLeader sends two Fetch requests that read no records. The first learns the node's epoch, and only a leader accepts the second.
func (q *Quorum) askIfLeader(ctx context.Context, address string) *otherLeader {
	conn, err := q.o.Dialer.Connect(ctx, address)
	if err != nil {
		return nil
	}
	defer conn.Close()
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.LastFetchedEpoch, p.CurrentLeaderEpoch = math.MaxInt64/2, 0, 0
	for range 2 {
		req := kmsg.NewPtrFetchRequest()
		req.ClusterID, req.ReplicaID, req.ReplicaState.ID = &q.o.ClusterID, -1, -1
		req.Topics = metadataFetchTopics(p)
		resp, err := req.RequestWith(ctx, conn)
		if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return nil
		}
		r := &resp.Topics[0].Partitions[0]
		if r.ErrorCode == 0 {
			snapshot := metalog.SnapshotID{End: Offset(r.SnapshotID.EndOffset), Epoch: Epoch(r.SnapshotID.Epoch)}
			return &otherLeader{
				address: address, epoch: Epoch(p.CurrentLeaderEpoch), logStart: Offset(r.LogStartOffset), snapshot: snapshot,
			}
		}
		p.CurrentLeaderEpoch = r.CurrentLeader.LeaderEpoch
	}
	return nil
}

// snapshotOf downloads a leader's newest snapshot.
func (q *Quorum) snapshotOf(ctx context.Context, l *otherLeader) (*metalog.Snapshot, error) {
	conn, err := q.o.Dialer.Connect(ctx, l.address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	conn.SetSilence(q.o.Dialer.Timeout())
	req := kmsg.NewFetchSnapshotRequest()
	req.ClusterID, req.ReplicaID = &q.o.ClusterID, -1
	send := func(req kmsg.Request) (kmsg.Response, error) { return conn.Request(ctx, req) }
	return downloadSnapshot(l.snapshot, req, l.epoch, q.o.DirectoryID, send)
}

// checkOtherLeaders runs at startup, and fails if this voter would form a second quorum next to one that is running. keeps I9, I10
func (q *Quorum) checkOtherLeaders(ctx context.Context) error {
	end, recovery := q.log.End(), q.log.Image().Recovery()
	switch {
	case !q.votesIn(q.voters):
		return nil
	case end == 0 && q.sole():
		return q.refuseSecondCluster(ctx)
	case end == 0:
		return nil
	}
	addresses, timeout := q.seeds(), q.o.Timers.fetch()
	justRecovered := end == recovery.Start
	if justRecovered {
		addresses = slices.AppendSeq(addresses, maps.Values(recovery.Voters))
		timeout = q.o.Dialer.Timeout()
	}
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	leader := q.findLeader(asking, addresses, anyLeader)
	switch {
	case leader == nil:
		return nil
	case leader.precedes(recovery) && justRecovered:
		return fmt.Errorf("this node was made the only voter by `quire cluster recover`, "+
			"but the quorum that it replaces still has a leader at %s, so it does not start. "+
			"If the recovery was a rehearsal, run this copy only where it cannot reach that cluster. "+
			"Otherwise stop the former voters first", leader.address)
	case leader.precedes(recovery):
		return nil // runNotices logs that the former quorum still runs
	}
	if leader.logStart > end {
		if err := q.checkReplacedBy(ctx, leader); err != nil {
			return err
		}
	}
	if q.sole() {
		return q.secondClusterError(leader.address)
	}
	return nil
}

// ErrSecondCluster means that this node is the only voter of its log, while another node leads a quorum with its cluster id.
var ErrSecondCluster = errors.New("this node would start a second cluster")

func (q *Quorum) secondClusterError(leader string) error {
	return fmt.Errorf("%w: %s names it as the only voter, but cluster %s has an active controller at %s. Its disk may be an old copy. %s",
		ErrSecondCluster, q.log.Dir(), q.o.ClusterID, leader, keepMetadata)
}

// refuseSecondCluster stops a sole voter with an empty log if one of its bootstrap servers already has a cluster of its id.
func (q *Quorum) refuseSecondCluster(ctx context.Context) error {
	pool := peer.NewPool(q.o.Dialer)
	defer pool.Close()
	ctx, cancel := context.WithTimeout(ctx, q.o.Dialer.Timeout())
	defer cancel()
	var asking errgroup.Group
	for _, address := range q.o.Bootstrap {
		asking.Go(func() error {
			req := kmsg.NewPtrFetchRequest()
			req.ClusterID = &q.o.ClusterID
			req.Topics = []kmsg.FetchRequestTopic{{TopicID: metadataTopicID, Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}
			resp, err := pool.Request(ctx, address, req)
			if err != nil {
				return nil // the other nodes of a new cluster start later
			}
			for _, t := range resp.(*kmsg.FetchResponse).Topics {
				if len(t.Partitions) > 0 && t.Partitions[0].CurrentLeader.LeaderEpoch > 0 {
					return fmt.Errorf("this node was formatted as the only voter, but cluster %s already runs at %s: "+
						"empty its directories, and format them with --no-initial-controllers instead of --standalone",
						q.o.ClusterID, address)
				}
			}
			return nil
		})
	}
	return asking.Wait()
}
