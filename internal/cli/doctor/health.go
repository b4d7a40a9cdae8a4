package doctor

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/client"
)

// health prints what a Quire cluster knows to be wrong with itself. Kafka does not serve this query.
func (d *doctor) health(login client.Properties) {
	body, status, err := login.QueryAdmin("/health", nil)
	if err != nil {
		d.note("cluster", "no answer to Quire's health query, as from Kafka: the quorum and fenced brokers are not checked")
		return
	}
	var all []admin.Finding
	if status != http.StatusOK || json.Unmarshal(body, &all) != nil {
		d.warn("cluster", "run doctor again", "the health query failed: %.200q", body)
		return
	}
	if !slices.ContainsFunc(all, func(f admin.Finding) bool { return f.Topic == "" && f.Subject != "directory" }) {
		d.ok("cluster", "the quorum has a leader, its voters are in sync, and no broker is fenced")
	}
	for _, f := range all {
		if f.Kind == findings.DiskUnavailable || f.Kind == findings.HangingTransaction {
			continue // brokerHealth reports these, of Kafka too
		}
		report := d.warn
		if f.Problem {
			report = d.problem
		}
		report(f.Subject, f.Fix, "%s", f.Text)
		d.replicasReported = d.replicasReported || f.Kind == findings.InternalReplicas
		d.partitionsReported = d.partitionsReported || f.Subject == admin.SubjectPartitions
	}
}
