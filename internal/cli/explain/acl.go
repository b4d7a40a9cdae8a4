package explain

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/admin"
)

func showACL(w io.Writer, body []byte) error {
	var r admin.ACLReport
	if err := json.Unmarshal(body, &r); err != nil {
		return err
	}
	verdict := "DENIED"
	if r.Allowed {
		verdict = "ALLOWED"
	}
	_, err := fmt.Fprintf(w, "%s: %s on %s %q for %q from %s\nReason: %s\n", verdict, r.Operation, r.ResourceType, r.Resource, r.Principal, r.Host, r.Reason)
	if err == nil && r.OnlyOutsideGroups {
		_, err = fmt.Fprintln(w, "A consumer that joins a group is still denied, because this principal has Read on no group.")
	}
	if err == nil && r.Warning != "" {
		_, err = fmt.Fprintf(w, "Warning: %s\n", r.Warning)
	}
	return err
}
