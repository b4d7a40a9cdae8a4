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
	_, err = ConfirmPlan(ctx, env, p, question)
	return err
}

// ConfirmChange asks a question after saying what follows from a change, and returns nil if that still holds after the answer.
func ConfirmChange(ctx context.Context, env command.Env, a *client.Admin, want *declared.Set, question string) error {
	p, err := plan.Make(ctx, plan.Cluster{Admin: a}, want)
	if err == nil {
		_, err = ConfirmPlan(ctx, env, p, PreviewText(p.Preview())+question)
	}
	return err
}

// ConfirmPlan is Confirm for a plan of plan.Make. It returns the plan that holds.
func ConfirmPlan(ctx context.Context, env command.Env, p *plan.Plan, question string) (*plan.Plan, error) {
	err := Confirm(ctx, env, p.Preview(), question, func() (*plan.Preview, error) {
		again, err := p.Again(ctx)
		if err != nil {
			return nil, err
		}
		p = again
		preview := p.Preview()
		preview.Lines = nil // a command also shows the changes themselves
		for _, line := range p.Lines() {
			preview.Sayf(plan.Plain, "%s", line)
		}
		return preview, nil
	})
	return p, err
}
