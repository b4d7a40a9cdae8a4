package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

const (
	// startPatience is how long a command waits for an active controller before it has changed anything.
	startPatience = 5 * time.Second
	// contactPatience is the most that it goes on without an answer afterwards.
	contactPatience = time.Minute
	// pollEvery is the least time between two reports.
	pollEvery = 200 * time.Millisecond
)

// A refusedError is an answer that asking again would not change.
type refusedError struct{ error }

var errOlderRelease = refusedError{errors.New("the broker runs an older release of Quire: upgrade it first")}

// get reads the JSON of an admin route.
func (c *clusterCommand) get(ctx context.Context, path string, query url.Values, v any) error {
	body, status, err := c.admin.QueryAdmin(ctx, path, query)
	text := errors.New(command.Printable(strings.TrimSpace(string(body))))
	switch {
	case err != nil:
		return err
	case status == http.StatusOK:
		return json.Unmarshal(body, v)
	case status == http.StatusNotFound:
		return errOlderRelease
	case status < http.StatusInternalServerError && status != http.StatusTooManyRequests:
		return refusedError{text}
	}
	return text
}

// report returns a current report, as if the operations in the query had been started. It fails if the controller does not answer
// within patience.
func (c *clusterCommand) report(ctx context.Context, query url.Values, patience time.Duration) (r *admin.ClusterReport, err error) {
	err = client.Retry{Every: pollEvery, Until: time.Now().Add(patience)}.Do(ctx, func() error {
		r = &admin.ClusterReport{}
		err := c.get(ctx, "/cluster", query, r)
		if err == nil && r.Outdated != "" {
			err = errors.New(r.Outdated)
		}
		if _, refused := errors.AsType[refusedError](err); refused || err == nil {
			return err
		}
		c.admin.QueryAnotherBroker()
		return client.Transient(err)
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// change commits changes together.
func (c *clusterCommand) change(ctx context.Context, changes ...manage.StateChange) error {
	req := manage.StateRequest(changes...)
	err := client.Retry{Every: pollEvery}.Do(ctx, func() error {
		resp, err := client.Call[*kmsg.IncrementalAlterConfigsResponse](ctx, c.admin, "incrementalAlterConfigs", req)
		if err != nil {
			return client.Transient(err)
		}
		if len(resp.Resources) != 1 {
			return client.Transientf("the broker gave %d results for one resource", len(resp.Resources))
		}
		r := resp.Resources[0]
		switch err = kerr.ErrorForCode(r.ErrorCode); {
		case kerr.IsRetriable(err):
			return client.Transient(err)
		case errors.Is(err, kerr.ClusterAuthorizationFailed):
			return errors.New("this needs the rights Alter and AlterConfigs on the cluster")
		case err != nil && r.ErrorMessage != nil:
			return errors.New(*r.ErrorMessage)
		}
		return err
	})
	if client.IsTransient(err) {
		return fmt.Errorf("the cluster has not confirmed the request; quire cluster status shows whether it arrived: %w", err)
	}
	return err
}
