package admin

import (
	"context"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/routeacl"
)

// ElectionsInStatus bounds the partitions without a leader that a Status lists.
const ElectionsInStatus = 100

// A Status is the answer of /cluster?status=true.
type Status struct {
	*ClusterReport
	Health   *health.Report `json:"health,omitempty"`
	Findings []Finding      `json:"findings"`
	// FindingsError says why Findings is missing.
	FindingsError string             `json:"findings_error,omitempty"`
	Elections     *ElectionsReport   `json:"elections,omitempty"`
	PowerCut      PowerCutReport     `json:"powerCut"`
	Applications  *ApplicationReport `json:"applications,omitempty"`
	// Versions has what each node runs. It lacks the nodes that did not answer.
	Versions map[int32]string `json:"versions,omitempty"`
	// Mirrored has the read-only topics that the caller may describe.
	Mirrored []MirroredTopic `json:"mirrored,omitempty"`
}

// A MirroredTopic is a copy from another cluster, or a topic that has moved there.
type MirroredTopic struct {
	Topic   string              `json:"topic"`
	State   private.MirrorState `json:"state"`
	Cluster string              `json:"cluster"`
}

const (
	// statusTimeout is the time in which a status should be complete.
	statusTimeout = 2900 * time.Millisecond
	// laterRequestsTimeMin is the least time for the requests that a status sends after it has taken its view.
	laterRequestsTimeMin = 400 * time.Millisecond
)

// status builds all parts of a Status from one view, so that they agree, and a silent node is waited for only once.
func (a *Server) status(r *http.Request) (*Status, error) {
	s := &Status{}
	began := time.Now()
	var awaitNodeChecks func() nodeChecks
	if denial := missingPermission(r, "/health"); denial != nil {
		s.FindingsError = denial.String()
	} else {
		awaitNodeChecks = a.startNodeChecks(r)
	}
	var checking sync.WaitGroup
	defer checking.Wait()
	checking.Go(func() {
		s.Applications = new(a.Applications(r.Context(), url.Values{"local": {r.FormValue("local")}}))
	})
	view := a.views.awaitView(r.Context(), isLocal(r))
	s.Versions = view.Versions()

	found := []Finding{findings.NotChecked("the logs, disks and groups", s.FindingsError)}
	if awaitNodeChecks != nil {
		s.Findings = a.allFindings(r.Context(), view, awaitNodeChecks())
		found = s.Findings
	}
	s.Health = new(view.Report(found))
	// A node can stop answering after the view was taken, so the later requests share the time that is left.
	ctx, cancel := context.WithTimeout(r.Context(), max(statusTimeout-time.Since(began), laterRequestsTimeMin))
	defer cancel()
	s.Elections = new(a.electionsIn(ctx, view, "", ElectionsInStatus))
	if denial := missingPermission(r, "/cluster/power-cut"); denial != nil {
		s.PowerCut = PowerCutReport{Loses: LosesUnknown, Unknown: []string{denial.String()}}
	} else {
		s.PowerCut = a.powerCut(r.WithContext(ctx), view)
	}
	for t, m := range view.Image.ReadOnlyTopics {
		if acl.FromContext(r.Context()).Has(acl.Describe, acl.Topic, t.Name) {
			s.Mirrored = append(s.Mirrored, MirroredTopic{t.Name, m.State, m.Cluster})
		}
	}
	var err error
	if s.ClusterReport, err = a.clusterReport(r, view); err == nil {
		s.Survives = s.Health.Survives // unlike the balancer's result, this includes single partitions that take no writes
	}
	return s, err
}

// missingPermission returns the permission that the caller of a request lacks for another route, or nil.
func missingPermission(r *http.Request, path string) *routeacl.Denial {
	session := acl.FromContext(r.Context())
	if seesEverything(session) {
		return nil
	}
	return routeacl.Needs(private.AdminKey, path).Check(session, routeacl.Subject{})
}
