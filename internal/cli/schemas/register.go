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
	runOnProposal(c, env, func(ctx context.Context, r registry, p proposal, asJSON bool) error {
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
	if hasStatus(err, http.StatusConflict) {
		if v, err := r.test(ctx, p); err == nil && len(v.Problems) > 0 {
			return registration{}, errors.New(v.refusal(p))
		}
	}
	if err != nil {
		return registration{}, err
	}
	if after.Version == 0 { // older registries answer with the id alone
		if after, err = r.api.LookupSchema(withParams, p.subject, p.schema); err != nil {
			return registration{}, fmt.Errorf("the schema is registered, but its version is unknown: %s", explain(ctx, err, r.name))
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
			fmt.Fprintln(env.Stdout, v.text(p))
		}
		if err == nil && !v.Compatible {
			return command.Exit(command.ExitFailure)
		}
		return err
	})
	return c
}

// A compatibilityResult says whether a subject would take a schema.
type compatibilityResult struct {
	Subject    string `json:"subject"`
	Compatible bool   `json:"compatible"`
	// NewSubject tells a misspelt subject, with which every valid schema is compatible, from the one that was meant.
	NewSubject bool     `json:"newSubject"`
	Level      string   `json:"compatibility"`
	Problems   []string `json:"problems"`
}

// isNotOffered reports whether a registry lacks the route of a request.
func isNotOffered(err error) bool {
	return hasStatus(err, http.StatusNotFound, http.StatusMethodNotAllowed) && !hasCode(err, sr.ErrSubjectNotFound)
}

func (r registry) test(ctx context.Context, p proposal) (v compatibilityResult, err error) {
	const asForRegistration = -2 // the versions that the subject's level demands
	v = compatibilityResult{Subject: p.subject, Problems: []string{}}
	if v.Level, err = r.Compatibility(ctx, p.subject); err != nil {
		return v, err
	}
	_, err = r.api.SubjectVersions(ctx, p.subject)
	if v.NewSubject = hasCode(err, sr.ErrSubjectNotFound); err != nil && !v.NewSubject {
		return v, err
	}
	ctx = sr.WithParams(p.withParams(ctx), sr.Verbose, sr.RawParams(url.Values{"explain": {"true"}}))
	result, err := r.api.CheckCompatibility(ctx, p.subject, asForRegistration, p.schema)
	if isNotOffered(err) {
		result, err = r.api.CheckCompatibility(ctx, p.subject, latest, p.schema)
	}
	switch {
	case hasStatus(err, http.StatusUnprocessableEntity):
		result.Messages = []string{err.Error()}
	case v.NewSubject && hasCode(err, sr.ErrSubjectNotFound, sr.ErrVersionNotFound):
		result.Is = true
	case err != nil:
		return v, err
	}
	v.Compatible, v.Problems = result.Is, append(v.Problems, result.Messages...)
	return v, nil
}

func (v compatibilityResult) text(p proposal) string {
	switch {
	case !v.Compatible:
		return v.refusal(p)
	case v.NewSubject:
		return command.Printable(fmt.Sprintf("%s can be registered: %s has no versions yet.", p.source, v.Subject))
	}
	return command.Printable(fmt.Sprintf("%s is compatible with %s (%s).", p.source, v.Subject, v.Level))
}

func (v compatibilityResult) refusal(p proposal) string {
	lines := []string{command.Printable(fmt.Sprintf("%s cannot be registered under %s (%s).", p.source, v.Subject, v.Level))}
	for _, problem := range v.Problems {
		lines = append(lines, "- "+command.Printable(problem))
	}
	return strings.Join(lines, "\n")
}
