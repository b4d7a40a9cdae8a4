package quorum

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// checkBoundaries refuses a leader's message that would make raft append, truncate or commit inside a
// batch. A correct leader sends no such message, but raft cannot check that because it knows no batches. mu is held. keeps I1, I7
func (q *Quorum) checkBoundaries(m *pb.Message) error {
	commit, firstNew := Offset(m.GetCommit()), q.stable
	if m.GetType() == pb.MsgApp {
		from := Offset(m.GetIndex())
		continuesLog := from >= q.log.Committed() && from <= q.stable && uint64(q.log.EpochBefore(from)) == m.GetLogTerm()
		if !continuesLog {
			return nil // raft appends nothing from this message
		}
		batches, end := q.batchesOf(m.Entries), from+Offset(len(m.Entries))
		commit = min(commit, end)
		firstNew = q.firstNewOffset(from, m.Entries)
		for _, b := range batches {
			for _, offset := range []Offset{firstNew, commit} {
				if offset > b.BaseOffset() && offset <= b.LastOffset() {
					return insideBatch(offset)
				}
			}
		}
		if firstNew < end {
			if err := q.checkBoundary(firstNew); err != nil {
				return err
			}
		}
	}
	if commit > firstNew {
		return nil
	}
	return q.checkBoundary(commit)
}

// firstNewOffset returns the first offset at which entries, which begin at from, differ from the stored log in their epoch or go beyond it.
func (q *Quorum) firstNewOffset(from Offset, entries []*pb.Entry) Offset {
	overlapEnd := min(from+Offset(len(entries)), q.stable)
	offset := from
	for offset < overlapEnd && entries[offset-from].GetTerm() == uint64(q.log.EpochBefore(offset+1)) {
		offset++
	}
	return offset
}

// checkBoundary fails if offset lies inside a stored batch that is not committed.
func (q *Quorum) checkBoundary(offset Offset) error {
	if offset <= q.log.Committed() || offset >= q.stable {
		return nil
	}
	batches, err := q.log.Read(offset, q.stable)
	if err != nil {
		panic(readError{err})
	}
	if batches[0].BaseOffset() != offset {
		return insideBatch(offset)
	}
	return nil
}

func insideBatch(offset Offset) error {
	return fmt.Errorf("malformed raft message: offset %d is inside a batch", offset)
}
