package rest

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin"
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

func planRedrive(c *call) (any, error) {
	r, err := c.redrive()
	if err != nil {
		return nil, err
	}
	plan := redrivePlan{OtherGroups: []string{}}
	if plan.Report, err = r.Plan(c.ctx); err != nil {
		return nil, withStatus(err)
	}
	for _, topic := range plan.Topics() {
		commits := Request{Caller: c.request.Caller, Method: http.MethodGet, URL: Prefix + "/topics/" + url.PathEscape(topic) + "/groups"}
		result, err := c.runPart(c.ctx, commits)
		if err != nil {
			return nil, err
		}
		positions := result.(groupsAnswer[admin.Position])
		plan.Missing = append(plan.Missing, positions.Missing...)
		for _, p := range positions.Groups {
			if p.Group != r.Group {
				plan.OtherGroups = append(plan.OtherGroups, p.Group)
			}
		}
	}
	slices.Sort(plan.OtherGroups)
	plan.OtherGroups = slices.Compact(plan.OtherGroups)
	return plan, nil
}

func runRedrive(c *call) (any, error) {
	var body struct {
		Ends         map[int32]int64
		Copies, Skip bool
	}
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
