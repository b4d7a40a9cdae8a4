package doctor

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/client"
)

// health prints what a Quire cluster knows to be wrong with itself. Kafka does not serve this query.
func (d *doctor) health(ctx context.Context, login client.Properties) {
	const skipped = "the quorum, fenced brokers and the findings of the web console"
	ctx, cancel := context.WithTimeout(ctx, d.timeout+client.ConnectTimeout) // the broker first waits for silent nodes
	defer cancel()
	body, status, err := login.QueryAdmin(ctx, "/health", nil)
	var all []admin.Finding
	switch {
	case err != nil:
		d.unchecked("cluster", "", "%s: no answer to Quire's health query, which Kafka does not serve", skipped)
		return
	case status == http.StatusForbidden:
		d.unchecked("cluster", "", "%s: this needs Alter on the cluster", skipped)
		return
	case status != http.StatusOK || json.Unmarshal(body, &all) != nil:
		d.unchecked("cluster", "run doctor again", "%s: the health query failed: %.200q", skipped, body)
		return
	}
	doubtsNodes := func(f admin.Finding) bool {
		return f.Kind == findings.Quorum || f.Kind == findings.Broker || (f.Kind == findings.Pending && f.Node == nil)
	}
	if !slices.ContainsFunc(all, doubtsNodes) {
		d.ok("cluster", "the quorum has a leader, its voters are in sync, and no broker is fenced")
	}
	d.hasFindings, d.reportedDirs = true, map[string]bool{}
	for _, f := range all {
		f.Problem = f.Problem || f.Kind == findings.RecordsLost // it stops no client, but an operator must see it
		switch health.LevelOf(f) {
		case health.Problem:
			d.problem(f.Subject, f.Fix, "%s", f.Text)
		case health.Unknown:
			d.skipped++
			d.say("unknown", "cluster", f.Fix, f.Text)
		default:
			d.warn(f.Subject, f.Fix, "%s", f.Text)
		}
		if f.Kind == findings.DiskUnavailable && f.Node != nil {
			d.reportedDirs[directoryName(f.Directory, *f.Node)] = true
		}
		if f.Node == nil {
			d.quorumReported = d.quorumReported || (f.Kind == findings.Quorum && f.Problem) || f.Kind == findings.Pending
		}
		d.replicasReported = d.replicasReported || f.Kind == findings.InternalReplicas
		d.partitionsReported = d.partitionsReported || f.Subject == admin.SubjectPartitions
	}
}
