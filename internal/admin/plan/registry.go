package plan

import (
	"context"
	"net/http"
	"net/url"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/serde"
)

// A registry is a schema registry. Its methods return the errors of package sr.
type registry struct {
	*serde.Registry
	api *sr.Client
}

// openRegistry returns nil if the cluster has none.
func openRegistry(ctx context.Context, c Cluster) (*registry, error) {
	if c.Registry == nil {
		return nil, nil
	}
	r, err := c.Registry(ctx)
	if r == nil || err != nil {
		return nil, err
	}
	api, err := r.Client()
	return &registry{r, api}, err
}

func (r *registry) explain(ctx context.Context, err error) error {
	return manage.ExplainRegistry(ctx, err, "the cluster")
}

// isMissing reports whether a subject, a version or a config does not exist.
func isMissing(err error) bool { return manage.HasSchemaStatus(err, http.StatusNotFound) }

// A subjectConfig is what a subject has set itself.
type subjectConfig map[string]any

func (c subjectConfig) level() string {
	level, _ := c["compatibilityLevel"].(string)
	return level
}

func (r *registry) ownConfig(ctx context.Context, subject string) (config subjectConfig, _ error) {
	if err := r.api.Do(ctx, http.MethodGet, "/config/"+url.PathEscape(subject), nil, &config); err != nil && !isMissing(err) {
		return nil, err
	}
	return config, nil
}

// versions returns the numbers of those that are not deleted.
func (r *registry) versions(ctx context.Context, subject string) ([]int, error) {
	numbers, err := r.api.SubjectVersions(ctx, subject)
	if isMissing(err) {
		return nil, nil
	}
	return numbers, err
}

// lookUp returns the number of the version that is a schema, or 0.
func (r *registry) lookUp(ctx context.Context, subject string, s sr.Schema) (int, error) {
	found, err := r.api.LookupSchema(ctx, subject, s)
	if isMissing(err) || manage.HasSchemaStatus(err, http.StatusUnprocessableEntity) { // the test of a new schema says what is wrong
		return 0, nil
	}
	return found.Version, err
}

// concurrently returns the results of a request for each item.
func concurrently[T, R any](ctx context.Context, items []T, request func(context.Context, T) (R, error)) ([]R, error) {
	results := make([]R, len(items))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentMax)
	for i, item := range items {
		group.Go(func() (err error) {
			results[i], err = request(ctx, item)
			return err
		})
	}
	return results, group.Wait()
}
