package schemas

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/cli/connect"
	"github.com/quire-log/quire/internal/command"
)

const registerAbout = `Adds the schema in FILE as the next version of a subject, unless the subject has it already.
The registry refuses a schema that breaks the subject's compatibility level, and the command says why.
` + fileAbout

const registerExample = `  quire schema register orders-value order.avsc
  quire schema register orders-value order.proto --reference money.proto=money:1`

func register(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "register SUBJECT FILE",
		Short:   "add a version to a subject",
		Long:    registerAbout,
		Example: registerExample,
	}
	dryRun := command.DryRunFlag(c)
	runOnProposal(c, env, func(ctx context.Context, r registry, p proposal, asJSON bool) error {
		if *dryRun {
			return r.preview(p.withParams(ctx), env, p.declaration(), asJSON)
		}
		result, err := r.register(ctx, p)
		switch {
		case err != nil:
			return err
		case asJSON:
			return command.WriteJSON(env.Stdout, result)
		case result.Created:
			fmt.Fprintf(env.Stdout, "Registered version %d of %s, with id %d.\n",
				result.Version, command.Printable(p.subject), result.ID)
		default:
			fmt.Fprintf(env.Stdout, "Version %d of %s is this schema already, with id %d.\n",
				result.Version, command.Printable(p.subject), result.ID)
		}
		return nil
	})
	return c
}

// runOnProposal gives a command the arguments SUBJECT and FILE and their flags, and has it run on the schema in that file.
func runOnProposal(c *cobra.Command, env command.Env, run func(ctx context.Context, r registry, p proposal, asJSON bool) error) {
	t := targetFlags(c, connect.FlagsWithTimeout(c), command.CompleteFiles)
	flags := defineFileFlags(c)
	asJSON := command.JSONFlag(c)
	c.Args = subjectAndFile
	c.RunE = func(_ *cobra.Command, words []string) error {
		p, err := flags.read(env, words[0], words[1])
		if err != nil {
			return err
		}
		return t.run(func(ctx context.Context, r registry) error { return run(ctx, r, p, *asJSON) })
	}
}

func (p proposal) declaration() *declared.Set {
	want, schema := declared.NewPartial(), declared.Schema{Type: p.schema.Type, Text: p.schema.Schema}
	for _, ref := range p.schema.References {
		schema.References = append(schema.References, declared.Reference(ref))
	}
	want.Subjects[p.subject] = declared.Subject{Versions: []declared.Schema{schema}}
	return want
}

type registration struct {
	Subject string `json:"subject"`
	Version int    `json:"version"`
	ID      int    `json:"id"`
	Created bool   `json:"created"`
}

func (r registry) register(ctx context.Context, p proposal) (registration, error) {
	withParams := p.withParams(ctx)
	before, err := r.api.LookupSchema(withParams, p.subject, p.schema)
	if _, refused := errors.AsType[*sr.ResponseError](err); err != nil && !refused { // a refusal is the registration's to explain
		return registration{}, err
	}
	existed := err == nil && before.Subject == p.subject

	var after sr.SubjectSchema
	err = r.api.Do(withParams, http.MethodPost, "/subjects/"+url.PathEscape(p.subject)+"/versions", p.schema, &after)
	if manage.HasSchemaStatus(err, http.StatusConflict) {
		if v, err := r.test(ctx, p); err == nil && len(v.Problems) > 0 {
			return registration{}, errors.New(p.refusal(v))
		}
	}
	if err != nil {
		return registration{}, err
	}
	if after.Version == 0 { // older registries answer with the id alone
		if after, err = r.api.LookupSchema(withParams, p.subject, p.schema); err != nil {
			cause := manage.ExplainRegistry(ctx, err, r.name)
			return registration{}, fmt.Errorf("the schema is registered, but its version is unknown: %w", cause)
		}
	}
	return registration{p.subject, after.Version, after.ID, !existed || before.Version != after.Version}, nil
}

const checkAbout = `Tests whether the schema in FILE could be registered under a subject. It changes nothing.
The exit code is 0 if it could, also for a new subject. It is 1 if it could not, and if the registry gave no verdict:
only a verdict is printed to standard output.
` + fileAbout

func check(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "check SUBJECT FILE",
		Short:   "test whether a schema could be registered",
		Long:    checkAbout,
		Example: "  quire schema check orders-value order.avsc",
	}
	existing := c.Flags().Bool("existing", false, "fail if the subject has no versions, as after a misspelling")
	runOnProposal(c, env, func(ctx context.Context, r registry, p proposal, asJSON bool) error {
		v, err := r.test(ctx, p)
		if err == nil && v.NewSubject {
			suggestion := r.suggestion(ctx, p.subject)
			if *existing {
				return fmt.Errorf("there is no subject %q%s", p.subject, suggestion)
			}
			if suggestion != "" {
				fmt.Fprintf(env.Stderr, "Warning: there is no subject %q%s\n", p.subject, command.Printable(suggestion))
			}
		}
		switch {
		case err != nil:
		case asJSON:
			err = command.WriteJSON(env.Stdout, v)
		default:
			fmt.Fprintln(env.Stdout, p.verdict(v))
		}
		if err == nil && !v.Compatible {
			return command.Exit(command.ExitFailure)
		}
		return err
	})
	return c
}

func (r registry) test(ctx context.Context, p proposal) (manage.SchemaVerdict, error) {
	return manage.TestSchema(p.withParams(ctx), r.Registry, p.subject, p.schema)
}

func (p proposal) verdict(v manage.SchemaVerdict) string {
	switch {
	case !v.Compatible:
		return p.refusal(v)
	case v.NewSubject:
		return command.Printable(fmt.Sprintf("%s can be registered: %s has no versions yet.", p.source, v.Subject))
	}
	return command.Printable(fmt.Sprintf("%s is compatible with %s (%s).", p.source, v.Subject, v.Level))
}

func (p proposal) refusal(v manage.SchemaVerdict) string {
	lines := []string{command.Printable(fmt.Sprintf("%s cannot be registered under %s (%s).", p.source, v.Subject, v.Level))}
	for _, problem := range v.Problems {
		lines = append(lines, "- "+command.Printable(problem))
	}
	return strings.Join(lines, "\n")
}
