package rest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/admin/redrive"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/writer"
)

const (
	// redriveStep is how long one request reads dead letters.
	redriveStep = 8 * time.Second
	// redriveBytes has room for a fetch of each topic with their copies, and for the dead letters that a run remembers.
	redriveBytes = 16 << 20
)

type redrivePlan struct {
	Gaps
	redrive.Report
	OtherGroups []string `json:"otherGroups"`
}

func (c *call) redrive() (r redrive.Redrive, _ error) {
	if err := c.require(acl.Read, acl.Group, deadletter.ProgressGroup(c.group())); err != nil {
		return r, err
	}
	topic := cmp.Or(c.query.Get("topic"), deadletter.Topic(c.img, c.group()))
	if topic == "" || !c.seesTopic(topic) {
		return r, notFound("group %q has no dead-letter topic that you may describe", c.group())
	}
	r = redrive.Redrive{Admin: c.clusterAdmin(), Group: c.group(), Topic: topic, Until: time.Now().Add(redriveStep)}
	if offset := c.number("offset", -1, 0, math.MaxInt64/4); offset >= 0 {
		r.Only = &redrive.Position{Partition: int32(c.number("partition", 0, 0, math.MaxInt32)), Offset: offset}
	}
	if c.invalid != nil {
		return r, c.invalid
	}
	return r, c.reserveAbout(redriveBytes)
}

type redriveBody struct {
	Ends   map[int32]int64 `json:"ends"`
	Copies bool            `json:"copies"`
	Skip   bool            `json:"skip"`
}

func planRedrive(c *call) (any, error) {
	p, err := c.proposeSending(redriveBody{})
	if err != nil {
		return nil, err
	}
	return p.Details, nil
}

func proposeRedrive(c *call) (*proposal, error) {
	var body redriveBody
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	return c.proposeSending(body)
}

func (c *call) proposeSending(body redriveBody) (*proposal, error) {
	r, err := c.redrive()
	if err != nil {
		return nil, err
	}
	r.Copies, r.Skip = body.Copies, body.Skip
	v := redrivePlan{OtherGroups: []string{}}
	if v.Report, err = r.PlanUpTo(c.ctx, body.Ends); err != nil {
		return nil, withStatus(err)
	}
	for _, topic := range v.Topics() {
		positions, err := c.positionsIn(topic)
		if err != nil {
			return nil, err
		}
		v.Missing = append(v.Missing, positions.Missing...)
		for _, p := range positions.Groups {
			if p.Group != r.Group {
				v.OtherGroups = append(v.OtherGroups, p.Group)
			}
		}
	}
	slices.Sort(v.OtherGroups)
	v.OtherGroups, body.Ends = slices.Compact(v.OtherGroups), v.Ends
	others := plan.Readers{Groups: v.OtherGroups, Unknown: units.Some(v.Missing)}
	p := &proposal{Preview: plan.Redrive(r, v.Report, others), Body: body, Details: v}
	switch {
	case v.Unfinished:
		p.Sayf(plan.Plain, "There are more dead letters. Send them in another run.")
	case v.IsEmpty() && r.Only != nil:
		p.Obstacle = "this dead letter has been sent back or left out for good"
	case v.IsEmpty():
		p.Obstacle = "the group has no dead letters that have not been sent back"
	case v.Held == v.Letters:
		p.Obstacle = "none of these dead letters can be sent now, so they stay available"
	}
	return p, nil
}

func runRedrive(c *call) (any, error) {
	var body redriveBody
	r, err := c.redrive()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.Ends == nil {
		return nil, badRequest("expected the ends of a plan")
	}
	r.Copies, r.Skip = body.Copies, body.Skip
	report, err := r.Send(c.ctx, body.Ends)
	if err != nil {
		sent := units.Count(report.Sent, "record")
		return nil, withStatus(fmt.Errorf("%w. No dead letter is lost, and %s went back before that", err, sent))
	}
	return report, nil
}

// withStatus gives an error that wraps one of Kafka's codes its HTTP status.
func withStatus(err error) error {
	if refusal, ok := errors.AsType[*kerr.Error](err); ok {
		return kafkaError(refusal.Code, new(err.Error()))
	}
	if errors.Is(err, redrive.ErrOtherRun) {
		return conflict("%v", err)
	}
	if errors.Is(err, writer.ErrStalled) {
		return unavailable("%v", err)
	}
	return err
}
