package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// A call is a request in progress. It reads one image from beginning to end.
type call struct {
	*API
	ctx     context.Context
	request Request
	claim   *requestClaim // until the response is encoded
	session acl.Session
	client  kmsg.Requestor // this broker, as the caller
	img     *metadata.Image
	path    func(name string) string
	query   url.Values
	invalid error // the first bad query parameter
	// view says who answers. It asks at its first call.
	view func() *health.View
}

// detach lets a change of several steps finish although its caller goes away. Call the result when it has.
func (c *call) detach() context.CancelFunc {
	var cancel context.CancelFunc
	c.ctx, cancel = context.WithTimeout(context.WithoutCancel(c.ctx), detachedTimeout)
	return cancel
}

// done is the response of a change.
type done struct{}

func (c *call) require(op acl.Operation, resource acl.ResourceType, name string) error {
	if c.session.Allowed(op, resource, name) {
		return nil
	}
	return c.forbidden(op, resource, name)
}

func (c *call) forbidden(op acl.Operation, resource acl.ResourceType, name string) error {
	return Errorf(http.StatusForbidden, "%s lacks the %s permission on %s %q: ask an administrator for it",
		c.session.Principal, op, strings.ToLower(resource.String()), name)
}

// allowed names the operations that the caller may do on a topic, a group or the cluster, so that a page offers no others.
func (c *call) allowed(resource acl.ResourceType, name string) []string {
	names, bits := []string{}, c.session.Operations(resource, name)
	for op, text := range manage.OperationNames {
		if bits&(1<<op) != 0 {
			names = append(names, text)
		}
	}
	return names
}

func listPermissions(c *call) (any, error) {
	creates := c.session.Has(acl.Create, acl.Cluster, acl.ClusterName) || c.session.HasAny(acl.Create, acl.Topic)
	return map[string]any{
		"cluster": c.allowed(acl.Cluster, acl.ClusterName), "createTopics": creates, "authorizer": c.node.Authorizer != nil,
		"openWithoutAcls": c.node.Authorizer.OpenWithoutACLs() && c.session.Has(acl.Alter, acl.Cluster, acl.ClusterName),
	}, nil
}

func (c *call) seesCluster() bool          { return c.session.Has(acl.Describe, acl.Cluster, acl.ClusterName) }
func (c *call) seesTopic(name string) bool { return c.session.Has(acl.Describe, acl.Topic, name) }

// topic returns the topic of the path, if the caller may describe it. keeps I3
func (c *call) topic() (*metadata.Topic, error) {
	return c.topicNamed(c.path("topic"))
}

// topicNamed returns a topic, if the caller may describe it and do the further operations. keeps I3
func (c *call) topicNamed(name string, further ...acl.Operation) (*metadata.Topic, error) {
	for _, op := range append(further, acl.Describe) {
		if err := c.require(op, acl.Topic, name); err != nil {
			return nil, err
		}
	}
	if t := c.img.Topic(name); t != nil {
		return t, nil
	}
	return nil, notFound("topic %q does not exist; it may have been deleted", name)
}

func (c *call) partition() (*metadata.Topic, int32, error) {
	t, err := c.topic()
	if err != nil {
		return nil, 0, err
	}
	n, err := strconv.Atoi(c.path("partition"))
	if err != nil || n < 0 || n >= len(t.Partitions) {
		return nil, 0, notFound("topic %s has no partition %q", t.Name, c.path("partition"))
	}
	return t, int32(n), nil
}

// group returns the group id. The id parameter is for those that a path cannot hold, such as "..".
func (c *call) group() string {
	if c.query.Has("id") {
		return c.query.Get("id")
	}
	return c.path("group")
}

// number returns an integer parameter, or sets c.invalid.
func (c *call) number(name string, otherwise, least, most int64) int64 {
	text := strings.TrimSpace(c.query.Get(name))
	if text == "" {
		return otherwise
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < least || n > most {
		c.invalid = cmp.Or(c.invalid, badRequest("%s=%.40q: expected an integer from %d to %d", name, text, least, most))
		return otherwise
	}
	return n
}

// choice returns a parameter that is one of options, by default the first, or sets c.invalid.
func (c *call) choice(name string, options ...string) string {
	text := cmp.Or(c.query.Get(name), options[0])
	if !slices.Contains(options, text) {
		c.invalid = cmp.Or(c.invalid, badRequest("%s=%.40q: expected one of %s", name, text, strings.Join(options, ", ")))
	}
	return text
}

// flag returns a parameter that is true or false, by default false, or sets c.invalid.
func (c *call) flag(name string) bool { return c.choice(name, "false", "true") == "true" }

// searched returns a test of names against the search parameter.
func (c *call) searched() func(name string) bool {
	part := strings.ToLower(strings.TrimSpace(c.query.Get("search")))
	return func(name string) bool { return strings.Contains(strings.ToLower(name), part) }
}

// order sorts a list by the comparison that the sort and reverse parameters choose. Equal items keep their order.
func order[T any](c *call, all []T, compare func(a, b T) int) {
	if c.flag("reverse") {
		slices.SortStableFunc(all, func(a, b T) int { return compare(b, a) })
	} else {
		slices.SortStableFunc(all, compare)
	}
}

// page cuts a list by the offset and limit parameters.
func page[T any](c *call, all []T) []T {
	all = all[min(len(all), int(c.number("offset", 0, 0, math.MaxInt32))):]
	return append([]T{}, all[:min(len(all), int(c.number("limit", math.MaxInt32, 1, math.MaxInt32)))]...)
}

func (c *call) decode(v any) error { return Decode(c.request.Body, v) }

// Decode reads a request body into v. Unknown fields are errors, so that a misspelt one is not ignored.
func Decode(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(body, []byte("\uFEFF"))))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return badRequest("invalid JSON body: %v", err)
	}
	if d.More() {
		return badRequest("invalid JSON body: expected one value")
	}
	return nil
}
