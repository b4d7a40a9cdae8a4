package quorum

import (
	"errors"
	"maps"
	"slices"
	"syscall"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/metafiles"
)

// expect is a check that also runs without the build tag invariants.
func expect(holds bool, format string, args ...any) {
	if !holds {
		invariants.Fail(format, args...)
	}
}

func expectNoError(err error) { expect(err == nil, "%v", err) }

// expectDiskError accepts nil, and the errors that the history injects.
func expectDiskError(h *host, err error) {
	injected := errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, vfs.ErrCrashed)
	expect(err == nil || injected, "node %d fails: %v", h.id, err)
}

// An observation is what the checks of a process depend on, besides its disk.
type observation struct {
	status   Status
	replayed Offset
}

// check runs after every input of any node.
func (c *cluster) check() {
	for _, p := range c.network.takeSent() {
		c.checkVote(p)
	}
	anyChange := false
	for _, h := range c.hosts {
		changed := h.disk.refresh()
		if p := h.process; p != nil {
			now := observation{p.q.status.Load(), p.log.State().Load().End}
			if changed = changed || now != p.checked; changed {
				p.checked = now
				c.checkLeader(h)
				c.checkCommitted(h)
				c.checkImage(h)
				c.checkVoters(h)
			}
			c.checkOperations(h)
		}
		if changed {
			c.checkSnapshot(h)
			anyChange = true
		}
	}
	if anyChange {
		c.checkMajority()
	}
}

// checkVote lets a disk vote once in an epoch. A candidate's request is its vote for itself.
func (c *cluster) checkVote(p packet) {
	m, err := decodeMessage(p.body)
	expectNoError(err)
	candidate := m.from.id
	switch kind := m.raft.GetType(); {
	case kind == pb.MsgVoteResp && !m.raft.GetReject():
		candidate = m.to.id
	case kind != pb.MsgVote:
		return
	}
	votes, epoch := c.hosts[m.from.id-1].votes, Epoch(m.raft.GetTerm())
	earlier, voted := votes[epoch]
	expect(!voted || earlier == candidate, "node %d votes for %d and for %d in epoch %d", m.from.id, earlier, candidate, epoch)
	votes[epoch] = candidate
}

// checkVotesKept runs after a start: raft must know the last vote that the node has sent.
func (c *cluster) checkVotesKept(h *host) {
	q := h.process.q
	q.mu.Lock()
	defer q.mu.Unlock()
	status := q.raft.BasicStatus()
	for _, epoch := range slices.Sorted(maps.Keys(h.votes)) {
		kept := Epoch(status.GetTerm()) > epoch || (Epoch(status.GetTerm()) == epoch && nodeID(status.GetVote()) == h.votes[epoch])
		expect(kept, "node %d has forgotten its vote for %d in epoch %d", h.id, h.votes[epoch], epoch)
	}
}

func (c *cluster) checkLeader(h *host) {
	s := h.process.checked.status
	if s.Leader < 0 {
		return
	}
	other, known := c.model.leaders[s.Epoch]
	expect(!known || other == s.Leader, "epoch %d has the leaders %d and %d", s.Epoch, other, s.Leader)
	c.model.leaders[s.Epoch] = s.Leader
}

// checkCommitted compares a node's files below its high watermark with the model, and extends the model.
func (c *cluster) checkCommitted(h *host) {
	committed := h.process.checked.status.HighWatermark
	for _, b := range h.disk.visible.Batches {
		if b.LastOffset() >= committed {
			break
		}
		if b.BaseOffset() == c.model.end() {
			c.model.commit(b)
		}
		expect(c.model.has(b), "node %d has committed another batch at offset %d, of epoch %d", h.id, b.BaseOffset(), b.LeaderEpoch())
	}
	_, endsABatch := c.model.states[committed]
	expect(endsABatch && committed <= h.disk.visible.End(), "node %d has committed %d, where no batch ends", h.id, committed)
}

func (c *cluster) checkImage(h *host) {
	s := h.process.log.State().Load()
	want, committed := c.model.states[s.End]
	expect(committed, "node %d has replayed up to offset %d, which ends no committed batch", h.id, s.End)
	got := s.Image.Configs(metadata.BrokerResource, "")
	expect(maps.Equal(got, want.configs), "node %d: the image at %d has %v, but the log gives %v", h.id, s.End, got, want.configs)
}

func (c *cluster) checkSnapshot(h *host) {
	snapshot, end := h.disk.visible.Snapshot, h.disk.visible.SnapshotEnd
	if end == 0 {
		return
	}
	want, committed := c.model.states[end]
	expect(committed && want.transaction == nil, "node %d has a snapshot at offset %d, where no committed change ends", h.id, end)
	configs := map[string]string{}
	for _, r := range snapshot.Records {
		if config, ok := r.(*kmeta.ConfigRecord); ok {
			configs[config.Name] = *config.Value
		}
	}
	expect(maps.Equal(configs, want.configs), "node %d: snapshot %d has %v, but the log gives %v", h.id, end, configs, want.configs)
	voters := c.options(h).StaticVoters
	if snapshot.Voters != nil {
		voters = snapshot.Voters.Voters
	}
	got, logged := metafiles.Describe(voters), metafiles.Describe(want.voters)
	expect(got == logged, "the snapshot of node %d at offset %d has the voters %s, but the log gives %s", h.id, end, got, logged)
}

func (c *cluster) votersOnDisk(h *host) []kmeta.QuorumVoter {
	voters, err := h.disk.visible.Voters()
	expectNoError(err)
	if voters == nil && !c.formatted {
		return c.firstVoters()
	}
	return voters
}

// checkVoters compares the voters in a node's files with those that it shows, and with those that raft counts.
func (c *cluster) checkVoters(h *host) {
	q, onDisk := h.process.q, c.votersOnDisk(h)
	got, want := metafiles.Describe(h.process.checked.status.Voters.Members), metafiles.Describe(onDisk)
	expect(got == want, "node %d uses the voters %s, but its files give %s", h.id, got, want)
	ids := map[uint64]struct{}{}
	for _, v := range onDisk {
		formerDisk := v.VoterID == h.id && v.VoterDirectoryID != h.directory && v.VoterDirectoryID != kmeta.UUID{}
		if !formerDisk {
			ids[raftID(v.VoterID)] = struct{}{}
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	counted := q.raft.Status().Config.Voters.IDs()
	expect(maps.Equal(counted, ids), "raft counts the ids %v on node %d, but its files give %v", counted, h.id, ids)
}

// checkMajority demands the whole committed log on the disks of a majority of the voters that it names last.
func (c *cluster) checkMajority() {
	if len(c.model.batches) == 0 {
		return
	}
	voters := c.model.last().voters
	var holders []int32
	for _, v := range voters {
		h := c.hosts[v.VoterID-1]
		lacks := func(b record.Batch) bool { return !holds(h.disk.synced, b) && (h.wiped == nil || !holds(*h.wiped, b)) }
		if !slices.ContainsFunc(c.model.batches, lacks) {
			holders = append(holders, h.id)
		}
	}
	expect(len(holders) > len(voters)/2, "offset %d is committed, but of %d voters only %v have it", c.model.end(), len(voters), holders)
}

func (c *cluster) checkOperations(h *host) {
	h.process.operations = slices.DeleteFunc(h.process.operations, func(op *operation) bool {
		if !op.ended.Load() {
			return false
		}
		if op.violation != "" {
			panic(op.violation)
		}
		c.printf("    %d has tried to %s: %v\n", h.id, op.name, op.err)
		acknowledged := op.err == nil && op.value != ""
		expect(!acknowledged || c.model.written[op.value], "node %d has acknowledged %s, which is not committed", h.id, op.value)
		return true
	})
}
