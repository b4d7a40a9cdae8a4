package rest

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/metadata"
)

// A cutPoint is where the log of a partition is to start.
type cutPoint struct {
	Partition int32 `json:"partition"`
	Before    int64 `json:"before"`
}

type trimBody struct {
	Partitions []cutPoint `json:"partitions"`
	// TopicID, if it is not empty, is that of the topic whose offsets the caller has seen.
	TopicID string `json:"topicId,omitempty"`
}

// A trimPosition stands for cutPoints in a plan. Without a time or an offset, it is the end of the log.
type trimPosition struct {
	Partition    *int32 // nil: all
	Time, Offset *int64
}

// cutsAt returns the cuts that delete something.
func (c *call) cutsAt(t *metadata.Topic, at trimPosition) (cuts []cutPoint, _ error) {
	r := Request{Caller: c.request.Caller, Method: http.MethodGet, URL: Prefix + "/topics/" + url.PathEscape(t.Name) + "/offsets"}
	if at.Time != nil {
		r.URL += fmt.Sprint("?timestamp=", *at.Time)
	}
	result, err := c.runPart(c.ctx, r)
	if err != nil {
		return nil, err
	}
	list, wanted := result.(offsetList), len(t.Partitions)
	if at.Partition != nil {
		wanted = 1
		list.Partitions = slices.DeleteFunc(list.Partitions, func(p partitionOffsets) bool { return p.Partition != *at.Partition })
	}
	if len(list.Partitions) < wanted && len(list.Missing) == 0 && at.Partition != nil {
		return nil, badRequest("topic %s has no partition %d", t.Name, *at.Partition)
	} else if len(list.Partitions) < wanted {
		return nil, unavailable("not every leader answers (%s): choose another partition, or try again", units.Some(list.Missing))
	}
	for _, p := range list.Partitions {
		if before := *cmp.Or(at.Offset, &p.AtTime); before > p.Earliest {
			cuts = append(cuts, cutPoint{p.Partition, before})
		}
	}
	return cuts, nil
}

func proposeTrim(c *call) (*proposal, error) {
	var body struct {
		trimBody
		Position *trimPosition
	}
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.Position != nil {
		if body.Partitions, err = c.cutsAt(t, *body.Position); err != nil {
			return nil, err
		}
	}
	if err := checkCuts(t, body.Partitions); err != nil {
		return nil, err
	}
	newStarts := map[int32]int64{}
	for _, cut := range body.Partitions {
		newStarts[cut.Partition] = max(newStarts[cut.Partition], cut.Before)
	}
	trim, err := plan.MakeTrim(c.ctx, c.clusterAdmin(), t.Name, newStarts)
	if err != nil {
		return nil, planFailure(err)
	}
	p := &proposal{Preview: trim.Preview(), Body: body.trimBody, Details: trim}
	if len(newStarts) == 0 {
		p.Obstacle = "no record is before that position: choose a later one"
	}
	return p, c.noteUnread(p.Preview, t, newStarts)
}

// noteUnread names the groups that have not read all that a trim deletes.
func (c *call) noteUnread(p *plan.Preview, t *metadata.Topic, newStarts map[int32]int64) error {
	positions, err := c.positionsIn(t.Name)
	if err != nil {
		return err
	}
	behind := map[string]bool{}
	for _, position := range positions.Groups {
		if position.Offset < newStarts[position.Partition] {
			behind[position.Group] = true
		}
	}
	if p.AtMost(int64(len(behind))); len(behind) > 0 && p.Obstacle == "" {
		p.Sayf(plan.Warning, "Not all of them were read by %s.", units.Some(slices.Sorted(maps.Keys(behind))))
	}
	if len(positions.Missing) > 0 {
		p.Sayf(plan.Warning, "Not every group could be checked: %s.", units.Some(positions.Missing))
	}
	return nil
}

// positionsIn returns the committed offsets in a topic of the groups that the caller may describe.
func (c *call) positionsIn(topic string) (groupsAnswer[admin.Position], error) {
	r := Request{Caller: c.request.Caller, Method: http.MethodGet, URL: Prefix + "/topics/" + url.PathEscape(topic) + "/groups"}
	result, err := c.runPart(c.ctx, r)
	if err != nil {
		return groupsAnswer[admin.Position]{}, err
	}
	return result.(groupsAnswer[admin.Position]), nil
}

func checkCuts(t *metadata.Topic, cuts []cutPoint) error {
	if admin.IsInternal(t.Name) {
		return badRequest("%s is an internal topic, and the brokers need its records", t.Name)
	}
	for _, p := range cuts {
		if p.Partition < 0 || int(p.Partition) >= len(t.Partitions) || p.Before < 0 {
			const format = "expected a partition below %d and an offset from 0 on, got %d and %d"
			return badRequest(format, len(t.Partitions), p.Partition, p.Before)
		} else if t.Partitions[p.Partition].Leader < 0 {
			const format = "%s-%d is offline, so nothing was deleted: leave it out, or try again when it has a leader"
			return unavailable(format, t.Name, p.Partition)
		}
	}
	return nil
}

// deleteRecords has each leader raise its log starts. A failure names the partitions that were not cut.
func deleteRecords(c *call) (any, error) {
	var body trimBody
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.TopicID != "" && body.TopicID != t.ID.String() {
		return nil, conflict("topic %s was deleted and created again since the preview; nothing was deleted", t.Name)
	}
	if err := checkCuts(t, body.Partitions); err != nil {
		return nil, err
	} else if len(body.Partitions) == 0 {
		return nil, badRequest("expected partitions, each with the offset before which records are deleted")
	}
	own := kmsg.DeleteRecordsRequestTopic{Topic: t.Name}
	for _, p := range body.Partitions {
		if t.Partitions[p.Partition].Leader == c.node.ID {
			own.Partitions = append(own.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p.Partition, Offset: p.Before})
		}
	}
	defer c.detach()()
	share := func() ([]kmsg.DeleteRecordsResponseTopicPartition, error) {
		req := &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{own}}
		req.TimeoutMillis = int32((gatherTimeout / 2).Milliseconds())
		resp, err := req.RequestWith(c.ctx, c.client)
		if err != nil {
			return nil, err
		}
		return resp.Topics[0].Partitions, nil
	}
	return gather(c, t, share, func(results []kmsg.DeleteRecordsResponseTopicPartition, _ Gaps) (any, error) {
		codes := map[int32]int16{}
		for _, r := range results {
			codes[r.Partition] = r.ErrorCode
		}
		var failed []int32
		var cause error
		for _, p := range body.Partitions {
			if code, answered := codes[p.Partition]; code != 0 || !answered {
				failed, cause = append(failed, p.Partition), cmp.Or(cause, whyNotCut(code))
			}
		}
		if cause != nil {
			return nil, fmt.Errorf("the deletion is confirmed for %d of %s, but not for %s: %w", len(body.Partitions)-len(failed),
				units.Count(int64(len(body.Partitions)), "partition"), units.JoinIDs(failed, ", "), cause)
		}
		return done{}, nil
	})
}

func whyNotCut(code int16) error {
	switch code {
	case 0:
		return unavailable("the leader does not answer; try again")
	case kerr.RequestTimedOut.Code:
		return unavailable("a follower has not deleted its copy yet; try again")
	case kerr.PolicyViolation.Code:
		return kafkaError(code, new("the topic is being restored, or only compacted; add delete to its cleanup.policy, or erase keys"))
	case kerr.OffsetOutOfRange.Code:
		return kafkaError(code, new("the offset is above the high watermark; give a lower one"))
	}
	return kafkaError(code, nil)
}
