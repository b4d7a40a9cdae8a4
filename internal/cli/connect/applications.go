package connect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/command"
)

// An AdminQuery gets an admin route.
type AdminQuery func(ctx context.Context, path string, query url.Values) (body []byte, status int, _ error)

// AskApplications returns the troubles of all applications, or of one group. It adds to the output of other commands, so a failure
// is only a part of the report.
func AskApplications(ctx context.Context, get AdminQuery, group string) (report admin.ApplicationReport) {
	body, status, err := get(ctx, admin.ApplicationsPath, url.Values{"group": {group}})
	switch {
	case err != nil:
	case status == http.StatusOK:
		err = json.Unmarshal(body, &report)
	case status == http.StatusNotFound:
		err = errors.New("that needs a node of Quire 0.9.0 or later")
	default:
		err = fmt.Errorf("the node answers %q", strings.TrimSpace(string(body)))
	}
	if err != nil {
		report.Unchecked = []string{"the applications were not checked: " + err.Error()}
	}
	return report
}

// WriteApplications prints nothing if there is no trouble.
func WriteApplications(w io.Writer, report admin.ApplicationReport) {
	if len(report.Findings)+len(report.Unchecked) > 0 {
		fmt.Fprintln(w, "\nApplications:")
	}
	for _, f := range report.Findings {
		fmt.Fprintf(w, "  %s: %s\n    Fix: %s\n", strings.ReplaceAll(string(f.Kind), "_", " "), command.Printable(f.Text),
			command.Printable(f.Fix))
	}
	for _, text := range report.Unchecked {
		fmt.Fprintln(w, "  unknown:", command.Printable(text))
	}
}
