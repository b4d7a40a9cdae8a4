package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire/clients"
)

// ApplicationsPath is the route that answers why an application does not work.
const ApplicationsPath = "/applications"

// ConsoleClientID is the client id of what a person does in the web console.
const ConsoleClientID = "quire-console"

// quotaGroupsMax bounds the groups that a broker reports as users of quotas.
const quotaGroupsMax = 5000

// An ApplicationReport is the answer of /applications. Its findings are apart from those of /health, since the cluster is not at fault.
type ApplicationReport struct {
	Findings []Finding `json:"findings"`
	// Unchecked says what the findings leave out.
	Unchecked []string `json:"unchecked,omitempty"`
}

// applicationFacts are what one broker knows. The findings are made from those of all brokers, because a client uses several.
type applicationFacts struct {
	Refusals  []findings.Refusal  `json:"refusals"`
	Quotas    []findings.QuotaUse `json:"quotas"`
	Findings  []Finding           `json:"findings"` // of the groups that it coordinates
	Unchecked []string            `json:"unchecked"`
}

func (f *applicationFacts) add(other applicationFacts) {
	f.Refusals, f.Quotas = append(f.Refusals, other.Refusals...), append(f.Quotas, other.Quotas...)
	f.Findings, f.Unchecked = append(f.Findings, other.Findings...), append(f.Unchecked, other.Unchecked...)
}

func (f *applicationFacts) findings() []Finding {
	return slices.Concat(findings.Refused(f.Refusals), findings.HeldBack(f.Quotas), f.Findings)
}

func (a *Server) showApplications(w http.ResponseWriter, r *http.Request) {
	if isLocal(r) && seesEverything(acl.FromContext(r.Context())) {
		writeJSON(w, a.ownApplicationFacts())
	} else {
		writeJSON(w, a.applicationReport(r))
	}
}

// Applications returns the result of /applications, for the session of ctx.
func (a *Server) Applications(ctx context.Context, query url.Values) ApplicationReport {
	return a.applicationReport(routeRequest(ctx, ApplicationsPath, query))
}

func (a *Server) applicationReport(r *http.Request) ApplicationReport {
	facts := a.gatherApplicationFacts(r)
	facts.Refusals = slices.DeleteFunc(facts.Refusals, func(f findings.Refusal) bool {
		return f.Access != findings.Access{} && f.Access.Type() != acl.Cluster && hidden(r, f.Access.Type(), f.Access.Name)
	})
	session, group := acl.FromContext(r.Context()), r.FormValue("group")
	seesClients := seesEverything(session) || session.Has(acl.Describe, acl.Cluster, acl.ClusterName)
	if !seesClients {
		facts.Refusals = nil // they name other users, and ACLs
	}
	if !seesEverything(session) && !session.Has(acl.DescribeConfigs, acl.Cluster, acl.ClusterName) {
		for i := range facts.Quotas {
			facts.Quotas[i].Limit = 0
		}
	}
	found := slices.DeleteFunc(facts.findings(), func(f Finding) bool {
		isHidden := (f.Group != "" && hidden(r, acl.Group, f.Group)) || (f.Topic != "" && hidden(r, acl.Topic, f.Topic))
		return isHidden || (group != "" && f.Group != group) || (f.Group == "" && !seesClients)
	})
	for i, f := range found {
		if f.Kind == findings.Denied { // its cause can name the source of dead letters
			found[i].Text = withoutHiddenTopics(r, a.node.Image(), f.Text)
		}
	}
	return ApplicationReport{append([]Finding{}, findings.SortApplications(found)...), facts.Unchecked}
}

// gatherApplicationFacts keeps I5
func (a *Server) gatherApplicationFacts(r *http.Request) (all applicationFacts) {
	own := make(chan applicationFacts, 1)
	go func() { own <- a.ownApplicationFacts() }()
	for _, got := range ask[applicationFacts](a.peers, routeRequest(r.Context(), ApplicationsPath, nil), a.peers.of(r), nil) {
		if all.add(got.Value); got.Err != nil {
			all.Unchecked = append(all.Unchecked, fmt.Sprintf("the applications of broker %d were not checked: %v", got.From, got.Err))
		}
	}
	all.add(<-own)
	return all
}

func (a *Server) ownApplicationFacts() applicationFacts {
	now := time.Now()
	facts := applicationFacts{Refusals: a.refusals(now), Quotas: a.quotaUses(now)}
	for _, f := range a.checks.cachedFindings() {
		if f.OfApplication() {
			facts.Findings = append(facts.Findings, f)
		} else if f.Kind == findings.Pending {
			facts.Unchecked = append(facts.Unchecked, f.Text)
		}
	}
	return facts
}

func (a *Server) refusals(now time.Time) (all []findings.Refusal) {
	for _, s := range a.node.Audit.Streaks(now) {
		r := findings.Refusal{
			Client: findings.Client{User: s.User, ID: s.ID, Host: hostText(s.Host)}, Count: int64(s.Count),
			SinceMs: now.Sub(s.First).Milliseconds(), AgeMs: now.Sub(s.Last).Milliseconds(), Listener: s.Listener, Reason: s.Reason,
		}
		if d := s.Denial; d != nil {
			r.Access = findings.Access{Operation: int8(d.Operation), Resource: int8(d.Resource), Name: d.Name}
			r.Reason = d.Decision.Reason()
		}
		if s.Denial == nil || s.ID != ConsoleClientID { // a page says what its user lacks, and goes on polling
			all = append(all, r)
		}
	}
	return all
}

func hostText(host netip.Addr) string {
	if !host.IsValid() {
		return ""
	}
	return host.String()
}

// quotaUses returns the quotas that hold clients back on this broker, and those of the members of its groups.
func (a *Server) quotaUses(now time.Time) (all []findings.QuotaUse) {
	if !a.node.Quotas.Enabled() {
		return nil
	}
	uses := map[quota.Subject]*findings.QuotaUse{}
	for subject, limit := range a.node.Quotas.Holds(now) {
		uses[subject] = &findings.QuotaUse{Subject: subject, Broker: a.node.ID, Held: true, Limit: limit}
	}
	rows, _ := a.Observer.clients.Rows(a.node.ID, now, nil)
	groups := 0
	for _, row := range rows {
		who := []findings.Client{{User: row.User, ID: row.ID, Host: row.Host}}
		for _, kind := range []quota.Kind{quota.Produce, quota.Fetch, quota.RequestTime, quota.Mutations} {
			subject, limited := a.node.Quotas.SubjectOf(kind, quota.Client{User: row.User, ID: row.ID})
			if use := uses[subject]; limited && use != nil && use.Held && waitsFor(kind, row) {
				use.Clients = findings.JoinClients(use.Clients, who)
			}
			if !limited || !slowsConsumers(kind) || row.Connections == 0 {
				continue
			}
			for _, group := range row.Groups[:min(len(row.Groups), quotaGroupsMax-groups)] {
				if uses[subject] == nil {
					uses[subject] = &findings.QuotaUse{Subject: subject, Broker: a.node.ID}
				}
				if uses[subject].Members == nil {
					uses[subject].Members = map[string][]findings.Client{}
				}
				uses[subject].Members[group] = findings.JoinClients(uses[subject].Members[group], who)
				groups++
			}
		}
	}
	for _, use := range uses {
		all = append(all, *use)
	}
	return all
}

func slowsConsumers(kind quota.Kind) bool { return kind == quota.Fetch || kind == quota.RequestTime }

// waitsFor tells a user's producers from its consumers. A long delay leaves a client without recent requests.
func waitsFor(kind quota.Kind, row clients.Row) bool {
	switch {
	case row.ThrottleMs == 0 && (row.RequestRate > 0 || row.Connections == 0):
		return false
	case kind == quota.Produce:
		return row.ProducedBytes > 0
	case kind == quota.Fetch:
		return slices.ContainsFunc(row.Topics, func(t clients.Topic) bool { return t.Reads })
	}
	return true
}

var applicationDesc = prometheus.NewDesc("quire_application_finding",
	"Troubles of applications that this broker sees, by `kind`. Labels that do not apply are empty.",
	[]string{"kind", "user", "topic", "group"}, nil)

func (a *Server) collectApplications(ch chan<- prometheus.Metric) {
	facts := a.ownApplicationFacts()
	bySubject := map[[4]string]int{}
	for _, f := range findings.SortApplications(facts.findings()) {
		var user string
		if len(f.Clients) > 0 {
			user = f.Clients[0].User
		}
		bySubject[[4]string{string(f.Kind), user, f.Topic, f.Group}] += 1 + f.Omitted
	}
	for labels, count := range bySubject {
		ch <- constMetric(applicationDesc, prometheus.GaugeValue, float64(count), labels[:]...)
	}
}
