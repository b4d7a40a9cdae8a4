package connect

import (
	"context"
	"fmt"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/command"
)

// Confirm asks a question about a plan that has been shown, and makes the plan again after the answer. If that does more than was
// shown, it shows the new plan and asks again. A command that was given --yes does not call it.
func Confirm(ctx context.Context, env command.Env, shown *plan.Preview, question string, again func() (*plan.Preview, error)) error {
	for {
		if err := command.Confirm(ctx, env, question, false); err != nil {
			return err
		}
		deadline.Renew(ctx)
		now, err := again()
		if err != nil {
			return fmt.Errorf("%w\nNothing was changed", err)
		}
		stale := now.Check(shown.ID)
		switch {
		case now.Obstacle != "" && stale != nil:
			return fmt.Errorf("%w: %s; nothing was changed", stale, now.Obstacle)
		case now.Obstacle != "":
			return fmt.Errorf("%s; nothing was changed", now.Obstacle)
		case stale == nil:
			deadline.Renew(ctx)
			return nil
		}
		shown, question = now, fmt.Sprintf("Nothing was changed yet: %v.\n%sContinue with this plan?", stale, PreviewText(now))
	}
}

// PreviewText has the lines of a plan, each with its line break.
func PreviewText(p *plan.Preview) (text string) {
	for _, line := range p.Lines {
		text += command.Printable(line.Text) + "\n"
	}
	return text
}
