package apply

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

// clusterFlags defines the flags that name a cluster and its registry. The function connects, and does some work.
func clusterFlags(c *cobra.Command) func(work func(context.Context, plan.Cluster) error) error {
	conn, url := connect.FlagsWithStepTimeout(c), connect.RegistryFlag(c.Flags())
	return func(work func(context.Context, plan.Cluster) error) error {
		if c.Flags().Changed("schema-registry") && strings.TrimSpace(*url) == "" { // often an unset variable in a script
			return command.Usagef("--schema-registry is empty")
		}
		return conn.Run(func(ctx context.Context, a *client.Admin) error {
			configured, err := connect.OpenRegistry(a.Properties, *url)
			if err != nil {
				return err
			}
			defer configured.Close()
			builtIn := builtin.NewRegistry(a)
			defer builtIn.Close()
			return work(ctx, plan.Cluster{Admin: a, Registry: func(ctx context.Context) (*serde.Registry, error) {
				if configured != nil {
					return configured, nil
				}
				// If the registry's topic exists, then the brokers that serve it are down, or another registry does.
				if err := builtIn.Find(ctx); errors.Is(err, builtin.ErrNoRegistry) && !builtin.MayHaveSchemas(ctx, a) {
					return nil, nil
				} else if err != nil {
					return nil, errors.Join(err, errors.New("--schema-registry names another registry"))
				}
				return builtIn.Registry, nil
			}})
		})
	}
}
