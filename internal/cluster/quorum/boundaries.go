package quorum

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
)

// checkBoundaries refuses a leader's message that would make raft append, truncate or commit inside a
// batch. No correct leader sends one, and raft itself does not know of batches. mu is held. keeps I1, I7
func (q *Quorum) checkBoundaries(m *pb.Message) error {
	commit, firstNew := Offset(m.GetCommit()), q.stable
	if m.GetType() == pb.MsgApp {
		from := Offset(m.GetIndex())
		if from < q.log.Committed() || from > q.stable || uint64(q.log.EpochBefore(from)) != m.GetLogTerm() {
			return nil // raft takes nothing from it
		}
		batches, end := q.batchesOf(m.Entries), from+Offset(len(m.Entries))
		commit = min(commit, end)
		// New records begin at the first epoch that differs, or at the end of the log.
		for firstNew = from; firstNew < min(end, q.stable) && m.Entries[firstNew-from].GetTerm() == uint64(q.log.EpochBefore(firstNew+1)); {
			firstNew++
		}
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
