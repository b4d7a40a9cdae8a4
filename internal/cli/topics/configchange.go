package topics

import (
	"context"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// A configChange changes the configs of a topic or of the cluster.
type configChange struct {
	request  client.ConfigChanges
	keys     []string
	resource string   // such as "topic orders"
	risks    []string // the changes that can delete records
	victims  string   // whose records
}

func (c configChange) warning(a *client.Admin) string {
	return fmt.Sprintf("Changing %s can delete records of %s on %s.", strings.Join(c.risks, " and "), c.victims, a.Address())
}

// apply asks first if the change can delete records.
func (c configChange) apply(ctx context.Context, env command.Env, a *client.Admin, yes bool) error {
	if err := command.Confirm(ctx, env, c.warning(a)+" Continue?", yes || len(c.risks) == 0); err != nil {
		return err
	}
	return client.Needs(a.AlterConfigs(ctx, c.request), "AlterConfigs on "+c.resource)
}

// preview has the cluster validate the change, and prints it.
func (c configChange) preview(ctx context.Context, env command.Env, a *client.Admin, asJSON bool) error {
	c.request.ValidateOnly = true
	if err := a.AlterConfigs(ctx, c.request); err != nil {
		return client.Needs(err, "AlterConfigs on "+c.resource)
	}
	plan := fmt.Sprintf("Would change %s for %s.", strings.Join(c.keys, ", "), c.resource)
	if len(c.risks) > 0 {
		plan += " " + c.warning(a)
	}
	return command.PrintPlan(env, plan, asJSON)
}
