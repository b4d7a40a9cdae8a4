package admin

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// nodeReportTarget is the query by which the viewer asks a node for its nodeReport.
const nodeReportTarget = "/health?brief=true&local=true"

// A dead host may stay registered for weeks, and each view waits for it. So fenced brokers and controllers get less than answerTimeout.
const (
	fencedTimeout     = answerTimeout / 4
	controllerTimeout = answerTimeout / 2
)

// A nodeReport is the part of a node's self-check that needs no disk and no other node.
type nodeReport struct {
	Node       int32     `json:"node"`
	ClockMs    int64     `json:"clockMs"`
	Findings   []Finding `json:"findings"`
	CleanStart bool      `json:"cleanStart"`
	Reached    []int32   `json:"reached,omitempty"`
	Machine    string    `json:"machine,omitempty"`
	Version    string    `json:"version"`
}

func (a *Server) showNodeReport(w http.ResponseWriter) {
	var reached []int32
	img := a.node.Image()
	for b := range img.Brokers() {
		if img.IsUnfit(b.ID) && a.node.Reaches(b.ID) {
			reached = append(reached, b.ID)
		}
	}
	writeJSON(w, nodeReport{
		Node: a.node.ID, ClockMs: time.Now().UnixMilli(), Findings: a.checks.immediateFindings(), CleanStart: a.checks.cleanStart(),
		Reached: reached, Machine: a.node.Machine, Version: release(),
	})
}

// cleanStart reports whether the node's previous run ended with a clean shutdown.
func (sc *selfCheck) cleanStart() bool { return sc.logs.PreviousBrokerEpoch() >= 0 }

// NodeReportAPI serves a node's report and its debug routes on controller listeners. server returns nil until the node has started.
func NodeReportAPI(server func() *Server) wire.API {
	return wire.API{Key: private.AdminKey, Handle: func(ctx context.Context, req *wire.Request) wire.Response {
		switch a := server(); {
		case len(req.Body) > queryBytesMax || (string(req.Body) != nodeReportTarget && !bytes.HasPrefix(req.Body, []byte(debugPrefix))):
			return wire.Reply(private.AdminResponse(http.StatusNotFound, []byte("this is a controller listener: ask a broker")))
		case a == nil:
			return wire.Reply(private.AdminResponse(http.StatusServiceUnavailable, []byte("the node is starting or stopping")))
		default:
			req.Waits()
			return wire.Reply(private.AdminResponse(a.serveCall(ctx, req, calls.Call{Method: http.MethodGet, URL: string(req.Body)})))
		}
	}}
}

// nodeAnswers are the results of askNodes. A value is nil for a node that has answered without a report.
type nodeAnswers = []scatter.Answer[int32, *health.NodeReport]

// askNodes asks the other brokers, fenced or not, and the voters that are not brokers for their reports. With local, it asks nobody.
func (vw *viewer) askNodes(ctx context.Context, local bool) *scatter.Pending[int32, *health.NodeReport] {
	img := vw.reportImage()
	var ids []int32
	if !local {
		ids = slices.DeleteFunc(vw.nodesToAsk(img), func(id int32) bool { return id == vw.id })
	}
	return scatter.Ask(ids, len(ids), func(id int32) (*health.NodeReport, error) {
		if b := img.Broker(id); b != nil {
			return vw.askBroker(ctx, b)
		}
		return vw.askController(ctx, id)
	})
}

func (vw *viewer) nodesToAsk(img *metadata.Image) (ids []int32) {
	for b := range img.Brokers() {
		if vw.brokers != nil {
			ids = append(ids, b.ID)
		}
	}
	voters := vw.quorum.Status().Load().Voters.IDs() // empty if a static quorum was found through its bootstrap servers
	for c := range img.Controllers() {
		mayVote := len(voters) == 0 || slices.Contains(voters, c.ID)
		if mayVote && img.Broker(c.ID) == nil && img.HasQuiresRules(c.ID) {
			ids = append(ids, c.ID)
		}
	}
	return ids
}

func (vw *viewer) askBroker(ctx context.Context, b *metadata.Broker) (*health.NodeReport, error) {
	timeout := answerTimeout
	if b.Fenced {
		timeout = fencedTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !b.HasQuiresRules() {
		return nil, vw.peers.ping(ctx, b.ID)
	}
	return askForReport(ctx, b.ID, vw.brokers.Request)
}

// errUndecided means that a controller did not answer within controllerTimeout. That is too short to call it down,
// so the view leaves that judgement to the active controller.
var errUndecided = errors.New("no answer yet")

func (vw *viewer) askController(ctx context.Context, id int32) (*health.NodeReport, error) {
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	report, err := askForReport(ctx, id, vw.controllers)
	if err != nil && !oserror.Refused(err) {
		return nil, errUndecided
	}
	return report, err
}

func askForReport(ctx context.Context, id int32, send sender) (*health.NodeReport, error) {
	var r nodeReport
	sent := time.Now()
	resp, err := send(ctx, id, &private.Message{APIKey: private.AdminKey, Body: []byte(nodeReportTarget)})
	halfway := sent.Add(time.Since(sent) / 2)
	if err != nil {
		return nil, err
	}
	if decodeAnswer(resp, &r) != nil {
		return nil, nil // the node is running, but has sent no report; health.View.Unreported lists it
	}
	if r.Node != id {
		return nil, fmt.Errorf("node %d has taken its address", r.Node)
	}
	return &health.NodeReport{
		Findings: r.Findings, ClockAhead: time.UnixMilli(r.ClockMs).Sub(halfway), CleanStart: r.CleanStart, Reached: r.Reached,
		Machine: r.Machine, Version: r.Version,
	}, nil
}

// A sender sends a request to a node.
type sender func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error)
