package connect

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// PlanText has a line for each change, value, consequence and note.
func PlanText(p *plan.Plan) string {
	var text strings.Builder
	for _, line := range p.Lines() {
		text.WriteString(command.Printable(line) + "\n")
	}
	return text.String()
}

// WritePlanJSON writes the JSON form of a plan.
func WritePlanJSON(w io.Writer, p *plan.Plan, dryRun bool) error {
	return command.WriteJSON(w, struct {
		*plan.Plan
		DeletesRecords bool   `json:"deletesRecords"`
		DryRun         bool   `json:"dryRun"`
		Text           string `json:"plan"`
	}{p, p.DeletesRecords(), dryRun, PlanText(p)})
}

// Preview ends a command that was given --dry-run.
func Preview(ctx context.Context, env command.Env, c plan.Cluster, want *declared.Set, asJSON bool) error {
	p, err := plan.Make(ctx, c, want)
	if err != nil {
		return err
	}
	if asJSON {
		return WritePlanJSON(env.Stdout, p, true)
	}
	text := PlanText(p)
	if len(p.Changes) == 0 {
		text += "There is nothing to change.\n"
	}
	return command.PrintPlan(env, strings.TrimSuffix(text, "\n"), false)
}

// PreviewUser is Preview for the change of one principal.
func PreviewUser(ctx context.Context, env command.Env, a *client.Admin, principal string, u declared.User, asJSON bool) error {
	want := declared.NewPartial()
	want.Users[principal] = u
	return Preview(ctx, env, plan.Cluster{Admin: a}, want, asJSON)
}

// ConfirmDeletions returns nil if a change deletes no records, or the user agrees to its plan and that still holds afterwards.
func ConfirmDeletions(ctx context.Context, env command.Env, a *client.Admin, want *declared.Set, yes bool) error {
	if yes || !plan.ConcernsRetention(want) {
		return nil
	}
	p, err := plan.Make(ctx, plan.Cluster{Admin: a}, want)
	if err != nil || !p.DeletesRecords() {
		return err
	}
	question := fmt.Sprintf("This change can delete records on %s:\n%sContinue?", a.Address(), PlanText(p))
	if err := command.Confirm(ctx, env, question, false); err != nil {
		return err
	}
	return p.Recheck(ctx)
}
