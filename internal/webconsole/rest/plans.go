package rest

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
)

// planPrefix comes before the path of a change to get its plan. A node of an earlier release would ignore a parameter, and make the change.
const planPrefix = "/plan"

// involvesPlan reports whether a request asks for a plan, or confirms one.
func involvesPlan(r Request) bool {
	u, err := url.Parse(r.URL)
	return err != nil || strings.HasPrefix(u.Path, Prefix+planPrefix+"/") || u.Query().Has("plan")
}

// A proposal is the plan of a change, as a page shows it.
type proposal struct {
	*plan.Preview
	// Body, unless it is nil, is what the caller sends with the change. It has offsets in place of positions such as the end of a log.
	Body    any `json:"body,omitempty"`
	Details any `json:"details,omitempty"`
	// applied, unless it is nil, takes the place of the body once the plan has been checked.
	applied any
}

// planners has a function for each route that deletes or moves something. None of them changes anything.
func planners() map[string]func(*call) (*proposal, error) {
	return map[string]func(*call) (*proposal, error){
		"POST /operations/{kind}":             proposeOperation,
		"DELETE /topics/{topic}":              proposeTopicDeletion,
		"PATCH /topics/{topic}/configs":       proposeConfigs,
		"POST /topics/{topic}/delete-records": proposeTrim,
		"POST /topics/{topic}/erasures":       proposeErasure,
		"POST /topics/{topic}/partitions":     proposePartitions,
		"DELETE /groups/{group}":              proposeGroupDeletion,
		"PUT /groups/{group}/offsets":         proposeReset,
		"POST /groups/{group}/redrive":        proposeRedrive,
		"DELETE /subject":                     proposeSchemaDeletion,
	}
}

// withPlans adds the route of each plan, and makes each change check the parameter plan. keeps I6
func withPlans(all []endpoint) (routes []endpoint) {
	byName := planners()
	for _, e := range all {
		propose := byName[e.name()]
		if propose == nil {
			routes = append(routes, e)
			continue
		}
		change, preview := e, e
		change.handle = func(c *call) (any, error) {
			if err := c.checkPlan(propose); err != nil {
				return nil, err
			}
			return e.handle(c)
		}
		preview.path, preview.handle = planPrefix+e.path, func(c *call) (any, error) { return propose(c) }
		routes = append(routes, change, preview)
	}
	return routes
}

// checkPlan plans a change again, and fails unless the plan that the caller has confirmed covers that.
func (c *call) checkPlan(propose func(*call) (*proposal, error)) error {
	if !c.query.Has("plan") || c.request.Local {
		return nil
	}
	planning := *c // what it asks other brokers must not reach the route of the change there
	planning.request.URL = Prefix + planPrefix + strings.TrimPrefix(c.request.URL, Prefix)
	p, err := propose(&planning)
	if err != nil {
		return err
	}
	if err := p.Check(c.query.Get("plan")); err != nil {
		return refusal(p, err.Error())
	} else if p.Obstacle != "" {
		return refusal(p, p.Obstacle)
	}
	if p.applied != nil {
		c.request.Body, err = json.Marshal(p.applied)
	}
	return err
}

func refusal(p *proposal, cause string) error {
	encoded, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return &statusError{status: http.StatusConflict, Message: "nothing was changed: " + cause, Plan: encoded}
}

// planTopic makes the plan of quire apply for the topic of the path.
func (c *call) planTopic(change declared.Topic) (*plan.Plan, error) {
	t, err := c.topic()
	if err != nil {
		return nil, err
	}
	want := declared.NewPartial()
	want.Topics[t.Name] = change
	p, err := plan.Make(c.ctx, plan.Cluster{Admin: c.clusterAdmin(), Prober: prober{c}}, want)
	return p, planFailure(err)
}

// planFailure gives the error of a planner its HTTP status. What has no other cause is about the request.
func planFailure(err error) error {
	_, hasStatus := errors.AsType[*statusError](err)
	_, hasCode := errors.AsType[*kerr.Error](err)
	switch {
	case err == nil || hasStatus || hasCode || errors.Is(err, context.DeadlineExceeded):
		return withStatus(err)
	case client.IsTransient(err):
		return unavailable("%v", err)
	}
	return badRequest("%v", err)
}

// A prober answers a plan from this node.
type prober struct{ c *call }

func (p prober) SilentBrokers(_ context.Context, ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return id == p.c.node.ID || !p.c.view().WontAnswer(id) })
}

// QueryAdmin serves the one report that the plan of a topic reads.
func (p prober) QueryAdmin(ctx context.Context, path string, _ url.Values) ([]byte, int, error) {
	if path != "/clients" {
		return nil, http.StatusNotFound, nil
	}
	if !p.c.seesCluster() {
		return []byte("that needs Describe on the cluster"), http.StatusForbidden, nil
	}
	report, err := p.c.runPart(ctx, Request{Caller: p.c.request.Caller, Method: http.MethodGet, URL: Prefix + path})
	if err != nil {
		return nil, 0, err
	}
	body, err := json.Marshal(report)
	return body, http.StatusOK, err
}
