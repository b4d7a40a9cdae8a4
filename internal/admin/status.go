package admin

import (
	"context"
	"net/http"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/routeacl"
)

// ElectionsInStatus bounds the partitions without a leader that a Status lists.
const ElectionsInStatus = 100

// A Status is the answer of /cluster?status=true. A broker of an earlier release answers with only the ClusterReport.
type Status struct {
	*ClusterReport
	Health   *health.Report `json:"health,omitempty"`
	Findings []Finding      `json:"findings"`
	// FindingsError says why Findings is missing.
	FindingsError string           `json:"findings_error,omitempty"`
	Elections     *ElectionsReport `json:"elections,omitempty"`
	PowerCut      PowerCutReport   `json:"powerCut"`
}

// These bound the questions that a status asks after it has taken its view.
const statusWithin, laterQuestionsMin = 2900 * time.Millisecond, 400 * time.Millisecond

// status derives all its parts from one view, so that they agree and a silent node is waited for once.
func (a *Server) status(r *http.Request) (*Status, error) {
	s, began := &Status{}, time.Now()
	var ofNodes func() nodeChecks
	if denial := lacks(r, "/health"); denial != nil {
		s.FindingsError = denial.String()
	} else {
		ofNodes = a.startNodeChecks(r)
	}
	view := a.views.awaitView(r.Context(), isLocal(r))

	found := []Finding{findings.NotChecked("the logs, disks and groups", s.FindingsError)}
	if ofNodes != nil {
		s.Findings = a.allFindings(r.Context(), view, ofNodes())
		found = s.Findings
	}
	s.Health = new(view.Report(found))
	// A node can fall silent after the view was taken, so the later questions share what is left of the time.
	ctx, cancel := context.WithTimeout(r.Context(), max(statusWithin-time.Since(began), laterQuestionsMin))
	defer cancel()
	s.Elections = new(a.electionsIn(ctx, view, "", ElectionsInStatus))
	if denial := lacks(r, "/cluster/power-cut"); denial != nil {
		s.PowerCut = PowerCutReport{Loses: LosesUnknown, Unknown: []string{denial.String()}}
	} else {
		s.PowerCut = a.powerCut(r.WithContext(ctx), view)
	}
	var err error
	if s.ClusterReport, err = a.clusterReport(r, view); err == nil {
		s.Survives = s.Health.Survives // which also knows of single partitions that take no writes
	}
	return s, err
}

// lacks returns what the caller of a request lacks to query another route, or nil.
func lacks(r *http.Request, path string) *routeacl.Denial {
	session := acl.FromContext(r.Context())
	if seesEverything(session) {
		return nil
	}
	return routeacl.Needs(private.AdminKey, path).Check(session, routeacl.Subject{})
}
