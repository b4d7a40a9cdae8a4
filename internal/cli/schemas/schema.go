package schemas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/builtin"
	"github.com/quire-log/quire/internal/serde"
)

const about = `These commands use the cluster's own schema registry, with your Kafka login.
--schema-registry, or schema.registry.url in the profile, names any other registry that has Confluent's API.`

// Command is `quire schema`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "schema", Short: "list, show, register, check and delete schemas", Long: about}
	elsewhere := map[string]string{
		"ls": "quire schema list", "get": "quire schema show", "describe": "quire schema show", "create": "quire schema register",
		"add": "quire schema register", "test": "quire schema check", "rm": "quire schema delete", "config": "quire schema compatibility",
	}
	return command.Group(c, elsewhere, list(env), show(env), register(env), check(env), compatibility(env), remove(env))
}

// latest stands for the latest version of a subject.
const latest = -1

// A target is how a command finds its registry.
type target struct {
	cmd  *cobra.Command
	conn *connect.Connection
	url  *string
}

// targetFlags defines --schema-registry beside the flags of conn, and completes a subject as the first argument.
func targetFlags(c *cobra.Command, conn *connect.Connection, furtherArgs ...cobra.CompletionFunc) target {
	t := target{c, conn, connect.RegistryFlag(c.Flags())}
	c.ValidArgsFunction = command.ByPosition(append([]cobra.CompletionFunc{connect.CompleteFrom(t.subjects)}, furtherArgs...)...)
	return t
}

func (t target) subjects(ctx context.Context, a *client.Admin) ([]string, error) {
	configured, err := connect.OpenRegistry(a.Properties, *t.url)
	if err != nil {
		return nil, err
	}
	if configured != nil {
		defer configured.Close()
		return configured.Subjects(ctx)
	}
	builtIn := builtin.NewRegistry(a)
	defer builtIn.Close()
	return builtIn.Subjects(ctx)
}

// A registry is an open connection to one.
type registry struct {
	*serde.Registry
	api     *sr.Client
	name    string        // for a question
	cluster *client.Admin // nil unless this is a cluster's own registry
}

func (r registry) preview(ctx context.Context, env command.Env, want *declared.Set, asJSON bool) error {
	open := func(context.Context) (*serde.Registry, error) { return r.Registry, nil }
	return connect.Preview(ctx, env, plan.Cluster{Admin: r.cluster, Registry: open}, want, asJSON)
}

// run does a command's work within its deadline. With a configured registry, it needs no broker.
func (t target) run(work func(context.Context, registry) error) error {
	if t.cmd.Flags().Changed("schema-registry") && strings.TrimSpace(*t.url) == "" { // often an unset variable in a script
		return command.Usagef("--schema-registry is empty")
	}
	props, err := t.conn.Properties()
	if err != nil {
		return err
	}
	configured, err := connect.OpenRegistry(props, *t.url)
	if err != nil {
		return err
	}
	defer configured.Close()
	ctx, stop := t.conn.Start(context.Background())
	defer stop()
	if configured != nil {
		return use(ctx, configured, nil, work)
	}
	return t.conn.Use(ctx, func(ctx context.Context, a *client.Admin) error {
		builtIn := builtin.NewRegistry(a)
		defer builtIn.Close()
		if err := builtIn.Find(ctx); errors.Is(err, builtin.ErrNoRegistry) {
			return fmt.Errorf("%w\nSet that on the brokers, or name another registry with --schema-registry", err)
		} else if err != nil {
			return err
		}
		return use(ctx, builtIn.Registry, a, work)
	})
}

// use runs work. cluster is the one whose own registry r is, or nil.
func use(ctx context.Context, r *serde.Registry, cluster *client.Admin, work func(context.Context, registry) error) error {
	api, err := r.Client()
	if err != nil {
		return err
	}
	var name string
	if cluster != nil {
		name = cluster.Address()
	} else if urls, ok := api.OptValue(sr.URLs).([]string); ok {
		name = strings.Join(urls, ",")
	}
	return manage.ExplainRegistry(ctx, work(ctx, registry{r, api, name, cluster}), name)
}

// withSuggestion adds a similar subject to the error for one that does not exist.
func (r registry) withSuggestion(ctx context.Context, err error, subject string) error {
	if !manage.HasSchemaCode(err, sr.ErrSubjectNotFound) {
		return err
	}
	return fmt.Errorf("there is no subject %q%s", subject, r.suggestion(ctx, subject))
}

// suggestion continues a sentence with a similar subject, or is empty.
func (r registry) suggestion(ctx context.Context, subject string) string {
	switch subjects, err := r.api.Subjects(ctx); {
	case err != nil:
		return ""
	case slices.Contains(subjects, subject+"-value"):
		return "; did you mean " + subject + "-value?"
	default:
		return command.DidYouMean(subjects, subject)
	}
}
