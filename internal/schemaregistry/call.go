package schemaregistry

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	// stepsMax bounds the parsing and comparing of one request. A step takes at most about a microsecond.
	stepsMax = 3_000_000
	// cheapSteps is enough to look up a schema of 64 KiB.
	cheapSteps = 10_000
)

// A call is a request with its route. The route may run several times, each time on a newer state.
type call struct {
	request Request
	session acl.Session
	options *Options
	route   *route
	args    []string // the variable segments of the path
	query   url.Values
	// context is the one that a path below /contexts/NAME names, or else "".
	context string

	// unknownOutcome is set once an attempt may have stored the change. No refusal is true afterwards, as the change may be its cause.
	unknownOutcome error

	// Of one run:
	state   *state
	budget  *schema.Budget
	isCheap bool // it runs again with more steps if it uses up its budget
	space   workspace
	changes []change
}

func newCall(session acl.Session, req Request) (*call, error) {
	c := &call{request: req, session: session}
	path, query, _ := strings.Cut(req.URL, "?")
	var segments []string
	for segment := range strings.SplitSeq(path, "/") {
		text, err := url.PathUnescape(segment)
		if err != nil {
			return nil, errorf(http.StatusBadRequest, "The path is not valid: %v", err)
		}
		if text != "" {
			segments = append(segments, text)
		}
	}
	var err error
	if c.query, err = url.ParseQuery(strings.ReplaceAll(query, ";", "%3B")); err != nil {
		return nil, errorf(http.StatusBadRequest, "The query is not valid: %v", err)
	}
	if len(segments) > 2 && segments[0] == "contexts" {
		c.context, segments = contextNamed(segments[1]), segments[2:]
	}
	c.route, c.args, err = findRoute(req.Method, segments)
	return c, err
}

func (c *call) begin(s *state, steps int) {
	c.state, c.budget, c.changes = s, schema.NewBudget(steps), nil
	c.isCheap = steps < stepsMax
}

func (c *call) add(k key, value any) { c.changes = append(c.changes, change{k, value}) }

func (c *call) flag(name string) bool { return strings.EqualFold(c.query.Get(name), "true") }

// fullName applies the context of the path to a name.
func (c *call) fullName(name string) string {
	if c.context == "" {
		return nameIn(defaultContext, name)
	}
	return nameIn(c.context, name)
}

// scope returns the subject or context of a config or a mode.
func (c *call) scope() string {
	if len(c.args) == 0 {
		return c.fullName("")
	}
	return c.fullName(c.args[0])
}

// subject returns the subject of the path, if the caller has a permission on it.
func (c *call) subject(p permission) (string, error) {
	name := c.state.resolveAlias(c.scope())
	return name, c.require(p, name)
}

func (s *state) resolveAlias(name string) string {
	if config, _ := lookUp(s, s.configs, name); config.Alias != "" && !isContext(name) {
		return nameIn(contextOf(name), nameIn(defaultContext, config.Alias)) // ":.:" counts as no context
	}
	return name
}

// versionNumber returns the version of the path, which may be latest.
func (c *call) versionNumber() (int32, error) {
	text := strings.TrimSpace(c.args[1])
	if strings.EqualFold(text, "latest") {
		return latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || (n < 1 && n != latest) {
		return 0, errorf(codeInvalidVersion, "The specified version %.40q is not a valid version id: "+ // the words that clients match
			"expected \"latest\" or a number from 1 to 2147483647", text)
	}
	return int32(n), nil
}

func (c *call) asksForLatest() bool {
	if len(c.args) < 2 {
		return false
	}
	number, err := c.versionNumber()
	return err == nil && number == latest
}

// page cuts a list by the parameters offset and limit. The result is never nil.
func page[T any](c *call, all []T) []T {
	if offset, err := strconv.Atoi(c.query.Get("offset")); err == nil && offset > 0 {
		all = all[min(offset, len(all)):]
	}
	if limit, err := strconv.Atoi(c.query.Get("limit")); err == nil && limit > 0 {
		all = all[:min(limit, len(all))]
	}
	if all == nil {
		return []T{}
	}
	return all
}
