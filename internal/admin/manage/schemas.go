package manage

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/quire-log/quire/internal/serde"
)

// CompatibilityLevels are those of a schema registry.
var CompatibilityLevels = []string{"BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE"}

// A SchemaVerdict says whether a subject would take a schema.
type SchemaVerdict struct {
	Subject    string `json:"subject"`
	Compatible bool   `json:"compatible"`
	// NewSubject tells a misspelt subject, with which every valid schema is compatible, from the one that was meant.
	NewSubject bool     `json:"newSubject"`
	Level      string   `json:"compatibility"`
	Problems   []string `json:"problems"`
}

// IsNotOffered reports whether a registry lacks the route of a request.
func IsNotOffered(err error) bool {
	return HasSchemaStatus(err, http.StatusNotFound, http.StatusMethodNotAllowed) && !HasSchemaCode(err, sr.ErrSubjectNotFound)
}

// TestSchema asks a registry whether it would register a schema. Its errors are those of package sr.
func TestSchema(ctx context.Context, r *serde.Registry, subject string, schema sr.Schema) (v SchemaVerdict, _ error) {
	const latest, asForRegistration = -1, -2 // the second stands for the versions that the subject's level demands
	api, err := r.Client()
	if err != nil {
		return v, err
	}
	v = SchemaVerdict{Subject: subject, Problems: []string{}}
	if v.Level, err = r.Compatibility(ctx, subject); err != nil {
		return v, err
	}
	_, err = api.SubjectVersions(ctx, subject)
	if v.NewSubject = HasSchemaCode(err, sr.ErrSubjectNotFound); err != nil && !v.NewSubject {
		return v, err
	}
	ctx = sr.WithParams(ctx, sr.Verbose, sr.RawParams(url.Values{"explain": {"true"}}))
	result, err := api.CheckCompatibility(ctx, subject, asForRegistration, schema)
	if IsNotOffered(err) {
		result, err = api.CheckCompatibility(ctx, subject, latest, schema)
	}
	switch {
	case HasSchemaStatus(err, http.StatusUnprocessableEntity):
		result.Messages = []string{err.Error()}
	case v.NewSubject && HasSchemaCode(err, sr.ErrSubjectNotFound, sr.ErrVersionNotFound):
		result.Is = true
	case err != nil:
		return v, err
	}
	v.Compatible, v.Problems = result.Is, append(v.Problems, result.Messages...)
	return v, nil
}

// HasSchemaCode reports whether a registry has refused a request with one of these errors.
func HasSchemaCode(err error, codes ...*sr.Error) bool {
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	return refused && slices.ContainsFunc(codes, func(e *sr.Error) bool { return e.Code == refusal.ErrorCode })
}

// HasSchemaStatus reports whether a registry has refused a request with one of these HTTP statuses.
func HasSchemaStatus(err error, statuses ...int) bool {
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	return refused && slices.Contains(statuses, refusal.StatusCode)
}

// ExplainRegistry rewords the errors of package sr, which quote whole requests and responses.
func ExplainRegistry(ctx context.Context, err error, name string) error {
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	failure, failed := errors.AsType[*url.Error](err)
	switch {
	case refused && refusal.StatusCode == http.StatusUnauthorized:
		return fmt.Errorf("the schema registry at %s needs a login, or has refused yours: "+
			"check basic.auth.user.info in the profile or in --command-config", name)
	case refused && refusal.ErrorCode == 0:
		return fmt.Errorf("%s answers with HTTP status %d, and not as a schema registry: check its URL", name, refusal.StatusCode)
	case refused:
		return fmt.Errorf("%.2000s", refusal.Message)
	case failed && ctx.Err() != nil:
		return fmt.Errorf("the schema registry at %s did not answer in time", name)
	case failed:
		return fmt.Errorf("the schema registry at %s does not answer: %w", name, failure.Err)
	}
	return err
}
