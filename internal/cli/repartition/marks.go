package repartition

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

// A mark says that the offset before End was written in a leader epoch. An offset and its epoch identify a record and all before
// it, which an offset alone does not: a truncated log uses its offsets again. The zero mark says nothing.
type mark struct {
	End   int64 `json:"end"`
	Epoch int32 `json:"epoch"`
}

// A batch is the offsets and the leader epoch of a fetched batch.
type batch struct {
	base int64
	mark
}

// lastMark returns the mark of the last fetched offset before the cursor's position.
func (c *cursor) lastMark() mark {
	position := c.position()
	for len(c.batches) > 0 && c.batches[0].base < position {
		b := c.batches[0]
		c.passed = mark{min(b.End, position), b.Epoch}
		if b.End > position {
			break
		}
		c.batches = c.batches[1:]
	}
	return c.passed
}

// checkMarks fails unless the source's logs still have the marks, which are by partition. keeps I9
func (j *job) checkMarks(ctx context.Context, marks map[int]mark) error {
	var req kadm.OffsetForLeaderEpochRequest
	for p, m := range marks {
		if m.End > 0 && m.Epoch >= 0 {
			req.Add(j.Source, int32(p), m.Epoch)
		}
	}
	if len(req) == 0 {
		return nil
	}
	var ends kadm.OffsetsForLeaderEpochs
	err := j.retry(ctx, "comparing the leader epochs of topic "+j.Source, func(ctx context.Context) (err error) {
		if ends, err = j.admin.OffsetForLeaderEpoch(ctx, req); err != nil {
			return err
		}
		for p := range req[j.Source] {
			end, answered := ends[j.Source][p]
			if !answered {
				return fmt.Errorf("the response lacks partition %d", p)
			}
			if end.Err != nil {
				return end.Err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	// A replica that copied a compacted log does not know the epochs of which no batch was left.
	knowsAllEpochs := !strings.Contains(j.sourceConfigs["cleanup.policy"], "compact")
	for _, p := range slices.Sorted(maps.Keys(req[j.Source])) {
		m, end := marks[int(p)], ends[j.Source][p]
		if end.EndOffset < m.End || (end.LeaderEpoch != m.Epoch && knowsAllEpochs) {
			return j.truncated(int(p))
		}
	}
	return nil
}

func (j *job) truncated(partition int) error {
	return j.hopeless("%s-%d has lost records that were copied, as after an unclean election", j.Source, partition)
}
