package quorum

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// fetchWait is how long the leader may hold an observer's Fetch request when there are no new records.
	fetchWait = 400 * time.Millisecond
	// snapshotBytesMax bounds a snapshot that is downloaded.
	snapshotBytesMax = 2 << 30
)

// A leaderHint is the id, epoch and address of the node that is believed to lead.
type leaderHint struct {
	id      int32
	epoch   Epoch
	address string
}

// An observer follows the leader by Fetch. It hands each response to raft as the message that the leader
// would have sent to a voter, so that both kinds of node write their logs the same way.
//
// A voter observes too while it needs a snapshot, and while no leader talks to it: it may have been
// removed, or have moved to another address.
type observer struct {
	q        *Quorum
	leader   leaderHint     // the node to fetch from next; without an address, the next seed is tried
	conn     *peer.Conn     // nil after a failure
	dials    map[string]int // failed attempts in a row, by address
	failures int            // failed fetches in a row
	// resume is the offset to fetch from after the leader has reported a divergence. -1 means the end of the log.
	resume  Offset
	foreign map[string]bool // seeds that belong to another cluster
}

func (q *Quorum) runObserver() {
	o := &observer{q: q, resume: -1, foreign: map[string]bool{}, dials: map[string]int{}}
	defer o.disconnect()
	backoff := timing.Backoff{Max: pollInterval}
	for q.ctx.Err() == nil {
		if q.status.Load().Leader == q.o.NodeID {
			o.disconnect()
		}
		s, err := q.status.Await(q.ctx, func(s Status) bool { return s.Leader != q.o.NodeID })
		if err != nil || s.Err != nil {
			return
		}
		q.mu.Lock()
		seeds := q.seeds()
		needed := !q.votesIn(q.voters) || q.needSnapshot || q.unheard()
		q.needSnapshot = false
		q.mu.Unlock()
		if !needed || len(seeds) == 0 {
			o.leader = leaderHint{s.Leader, s.Epoch, s.LeaderAddress}
			o.disconnect()
			timing.Sleep(q.ctx, 2*pollInterval)
			continue
		}
		if o.leader.address == "" {
			o.leader = leaderHint{id: -1, address: seeds[o.failures%len(seeds)]}
		}
		asked := o.leader.address
		err = o.fetch()
		if err == nil {
			o.failures = 0
			backoff.Reset()
			continue
		}
		o.failed(asked, len(seeds), err)
		backoff.Wait(q.ctx, nil)
	}
}

// unheard reports whether this is a voter to which no leader has sent anything for a while. mu is held.
func (q *Quorum) unheard() bool {
	return q.votesIn(q.voters) && time.Since(q.pushedAt) > 2*q.o.Timers.fetch()
}

// seeds returns the addresses at which to look for the leader: the bootstrap servers and the other voters. mu is held.
func (q *Quorum) seeds() []string {
	seeds := slices.Clone(q.o.Bootstrap)
	for _, id := range q.voters.IDs() {
		address := q.voters.Address(id)
		isSelf := id == q.o.NodeID && q.o.Controller
		if !isSelf && address != "" && !slices.Contains(seeds, address) {
			seeds = append(seeds, address)
		}
	}
	return seeds
}

// failed handles a failed fetch from address. A node with an empty log leaves the quorum if most seeds belong to another cluster.
func (o *observer) failed(address string, seeds int, err error) {
	q := o.q
	if !errors.Is(err, errRedirected) {
		o.leader = leaderHint{}
		o.failures++
	}
	if errors.Is(err, kerr.InconsistentClusterID) {
		err = foreignCluster(address, q.o.ClusterID)
		o.foreign[address] = true
		if len(o.foreign) > seeds/2 && q.log.End() == 0 {
			q.leave(err)
		}
	}
	q.driveAndLog(func() error {
		q.problem = err
		if q.votesIn(q.voters) {
			return nil
		}
		return q.raft.ForgetLeader()
	})
}

var errRedirected = errors.New("another node leads the quorum")

func (o *observer) disconnect() {
	if o.conn != nil {
		o.conn.Close()
		o.conn = nil
	}
}

// connect connects to the presumed leader. It gives up early on a silent host, so that the next host is tried. Every fourth attempt
// waits longer, in case the network is only slow.
func (o *observer) connect() (err error) {
	address, timeout := o.leader.address, o.q.o.Dialer.Timeout()
	limit := timeout * 7 / 10
	if o.dials[address]%4 == 3 {
		limit *= 4
	}
	ctx, cancel := context.WithTimeout(o.q.ctx, limit)
	defer cancel()
	if o.conn, err = o.q.o.Dialer.Connect(ctx, address); err != nil {
		o.dials[address]++
		return err
	}
	delete(o.dials, address)
	o.conn.SetSilence(timeout / 2)
	return nil
}

// request sends a request to the presumed leader. There is no deadline as long as bytes of the response keep arriving.
func (o *observer) request(req kmsg.Request) (kmsg.Response, error) {
	if o.conn == nil || o.conn.Address() != o.leader.address || o.conn.Misdirected() {
		o.disconnect()
		if err := o.connect(); err != nil {
			return nil, err
		}
	}
	// Kafka controllers have taken over the quorum since this node started. They would count its fetches as a voter's, although it can
	// never vote for them.
	if o.q.o.Controller && o.leader.id >= 0 && o.conn.Serves(kmsg.Vote) {
		err := kafkaVoter(o.leader.address)
		o.q.leave(err)
		return nil, err
	}
	resp, err := o.conn.Request(o.q.ctx, req)
	if err != nil {
		o.disconnect()
	}
	return resp, err
}

// fetch sends one Fetch request to the presumed leader, and gives the records or the snapshot in the response to raft.
func (o *observer) fetch() error {
	q := o.q
	p := kmsg.NewFetchRequestTopicPartition()
	q.mu.Lock()
	from, committed := q.stable, q.log.Committed()
	if o.resume >= from {
		o.resume = -1
	} else if o.resume >= 0 {
		from = max(o.resume, committed)
	}
	o.leader.epoch = max(o.leader.epoch, q.election.LeaderEpoch)
	p.FetchOffset, p.LastFetchedEpoch, p.HighWatermark = int64(from), int32(q.log.EpochBefore(from)), int64(committed)
	q.mu.Unlock()
	p.CurrentLeaderEpoch = int32(o.leader.epoch)
	p.ReplicaDirectoryID = q.o.DirectoryID
	p.PartitionMaxBytes = metalog.ReadBytes
	req := kmsg.NewPtrFetchRequest()
	req.ClusterID = &q.o.ClusterID
	req.ReplicaID, req.ReplicaState.ID = q.o.NodeID, q.o.NodeID
	req.MaxBytes = metalog.ReadBytes
	if q.status.Load().Leader >= 0 {
		req.MaxWaitMillis = int32(fetchWait.Milliseconds())
	}
	req.Topics = metadataFetchTopics(p)

	answer, err := o.request(req)
	if err != nil {
		return err
	}
	r, err := o.partitionOf(answer.(*kmsg.FetchResponse))
	switch {
	case err != nil:
		return err
	case r.SnapshotID.EndOffset > 0:
		return o.fetchSnapshot(metalog.SnapshotID{End: Offset(r.SnapshotID.EndOffset), Epoch: Epoch(r.SnapshotID.Epoch)})
	case r.DivergingEpoch.EndOffset >= 0 && from == committed:
		return fmt.Errorf("the leader's log contradicts committed offset %d of %s: "+
			"the controllers were formatted again or restored from a backup", from-1, q.log.Dir())
	case r.DivergingEpoch.EndOffset >= 0:
		o.resume = committed // raft truncates when it meets the first batch that differs
		return nil
	}
	m := &pb.Message{
		Type: pb.MsgApp.Enum(), Term: new(uint64(o.leader.epoch)), Index: new(uint64(from)),
		LogTerm: new(uint64(p.LastFetchedEpoch)), Commit: new(uint64(max(r.HighWatermark, 0))),
	}
	if err := addEntries(m, r.RecordBatches); err != nil {
		return err
	}
	if o.resume >= 0 {
		o.resume = from + Offset(len(m.Entries))
	}
	return o.step(m, nil)
}

// partitionOf returns the partition of a leader's Fetch response. If the response names another leader or epoch, it updates o.leader
// and returns errRedirected.
func (o *observer) partitionOf(resp *kmsg.FetchResponse) (*kmsg.FetchResponseTopicPartition, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.New("the Fetch response does not have exactly one partition")
	}
	r := &resp.Topics[0].Partitions[0]
	reported := leaderHint{id: r.CurrentLeader.LeaderID, epoch: Epoch(r.CurrentLeader.LeaderEpoch)}
	switch {
	case r.ErrorCode == kerr.UnknownTopicID.Code:
		return nil, fmt.Errorf("%s is not a controller listener", o.leader.address)
	case reported.id < 0 || reported.epoch < max(o.leader.epoch, 1):
		return nil, fmt.Errorf("%s knows no leader of epoch %d or later", o.leader.address, o.leader.epoch)
	case reported.id == o.q.o.NodeID:
		return nil, fmt.Errorf("%s says that a node with this node's id, %d, leads the quorum: give each node its own node.id",
			o.leader.address, reported.id)
	case r.ErrorCode == 0 && reported.epoch == o.leader.epoch:
		o.leader.id = reported.id
		return r, nil
	}
	reported.address = o.q.status.Load().Voters.Address(reported.id)
	for _, b := range resp.Brokers {
		if b.NodeID == reported.id && (!routable(reported.address) || o.q.status.Load().Voters.KRaftVersion > 0) {
			reported.address = peer.Address(b.Host, uint16(b.Port))
		}
	}
	if reported == o.leader || reported.address == "" {
		return nil, fmt.Errorf("%s answers Fetch with error code %d", o.leader.address, r.ErrorCode)
	}
	o.leader = reported
	return nil, errRedirected
}

// step gives raft the message that stands for a Fetch response. s is the downloaded snapshot if m is a MsgSnap.
func (o *observer) step(m *pb.Message, s *metalog.Snapshot) error {
	q := o.q
	m.From, m.To = new(raftID(o.leader.id)), new(raftID(q.o.NodeID))
	return q.drive(func() error {
		if err := q.checkBoundaries(m); err != nil {
			return err
		}
		q.fetched, q.snapshot = true, s
		q.fetchedFrom = o.leader
		q.problem = nil
		if m.GetCommit() > 0 && !q.votesIn(q.voters) {
			q.noteLeaderEnd(o.leader.epoch, Offset(m.GetCommit()))
		}
		return q.stepPeer(m)
	})
}

func (o *observer) fetchSnapshot(id metalog.SnapshotID) error {
	q := o.q
	from := kmsg.NewFetchSnapshotRequest()
	from.ClusterID, from.ReplicaID = &q.o.ClusterID, q.o.NodeID
	s, err := downloadSnapshot(id, from, o.leader.epoch, q.o.DirectoryID, o.request)
	if err != nil {
		return fmt.Errorf("node %d: %w", o.leader.id, err)
	}
	if id.End <= q.log.Committed() || id.Epoch < 0 || id.Epoch > o.leader.epoch {
		return fmt.Errorf("snapshot %s of node %d does not continue this node's log", id.Name(), o.leader.id)
	}
	if err := q.checkRecovered(o.leader.address, s); err != nil {
		return err
	}
	return o.step(&pb.Message{Type: pb.MsgSnap.Enum(), Term: new(uint64(o.leader.epoch)), Snapshot: q.raftSnapshot(id)}, s)
}

// downloadSnapshot reads a snapshot from the leader of epoch. req names the cluster and the replica that asks.
func downloadSnapshot(
	id metalog.SnapshotID, req kmsg.FetchSnapshotRequest, epoch Epoch, directory [16]byte,
	send func(kmsg.Request) (kmsg.Response, error),
) (*metalog.Snapshot, error) {
	var data bytes.Buffer
	for size := int64(1); int64(data.Len()) < size; {
		p := kmsg.NewFetchSnapshotRequestTopicPartition()
		p.CurrentLeaderEpoch, p.Position, p.ReplicaDirectoryID = int32(epoch), int64(data.Len()), directory
		p.SnapshotID.EndOffset, p.SnapshotID.Epoch = int64(id.End), int32(id.Epoch)
		req.MaxBytes = metalog.ReadBytes
		req.Topics = []kmsg.FetchSnapshotRequestTopic{{Topic: metadataTopic, Partitions: []kmsg.FetchSnapshotRequestTopicPartition{p}}}
		answer, err := send(&req)
		if err != nil {
			return nil, err
		}
		resp := answer.(*kmsg.FetchSnapshotResponse)
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return nil, fmt.Errorf("FetchSnapshot of %s: error code %d", id.Name(), resp.ErrorCode)
		}
		r := &resp.Topics[0].Partitions[0]
		size = r.Size
		if r.ErrorCode != 0 || r.Position != p.Position || len(r.Bytes) == 0 || size > snapshotBytesMax {
			return nil, fmt.Errorf("FetchSnapshot of %s: error code %d, %d of %d bytes at position %d",
				id.Name(), r.ErrorCode, len(r.Bytes), size, r.Position)
		}
		data.Write(r.Bytes)
	}
	s, err := metalog.ParseSnapshot(id, data.Bytes())
	if err != nil {
		return nil, fmt.Errorf("snapshot %s: %w", id.Name(), err)
	}
	return s, nil
}
