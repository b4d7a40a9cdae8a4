package acls

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/client"
)

// principalWarning asks the cluster whether ACLs for a principal that is not a user can match anybody. It returns "" if they can.
func principalWarning(ctx context.Context, a *client.Admin, principal string) string {
	query := url.Values{"principal": {principal}, "operation": {"Describe"}, "resource": {"Cluster"}}
	body, status, err := a.QueryAdmin(ctx, "/explain/acl", query)
	var report admin.ACLReport
	answered := err == nil && status == http.StatusOK && json.Unmarshal(body, &report) == nil
	if answered && (report.Warning != "" || len(report.Groups) > 0) {
		return report.Warning
	}
	return fmt.Sprintf("ACLs for %q may match nobody: no broker confirmed that it knows groups, as Quire does since 0.8.0", principal)
}
