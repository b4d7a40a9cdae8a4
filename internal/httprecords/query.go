package httprecords

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// A query reads the parameters of a request, and keeps the first error.
type query struct {
	values url.Values
	known  []string
	err    error
}

func parseQuery(raw string) *query {
	values, err := url.ParseQuery(raw)
	q := &query{values: values}
	if err != nil {
		q.fail("the query cannot be read: %v", err)
	}
	return q
}

func (q *query) fail(format string, args ...any) {
	if q.err == nil {
		q.err = badRequest(format, args...)
	}
}

// all refuses an empty value, which is often an unset variable in a script.
func (q *query) all(name string) []string {
	q.known = append(q.known, name)
	if slices.Contains(q.values[name], "") {
		q.fail("the parameter %s is empty", name)
	}
	return q.values[name]
}

// text returns "" for a parameter that is not given.
func (q *query) text(name string) string {
	if len(q.all(name)) > 1 {
		q.fail("the parameter %s is given twice", name)
	}
	return q.values.Get(name)
}

func (q *query) flag(name string) bool {
	text := q.text(name)
	set, err := strconv.ParseBool(text)
	if text != "" && err != nil {
		q.fail("%s=%.40q: expected true or false", name, text)
	}
	return set
}

func (q *query) numbers(name string) (all []int64) {
	for _, list := range q.all(name) {
		for text := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseUint(text, 10, 31)
			if err != nil {
				q.fail("%s=%.40q: expected a number", name, text)
			}
			all = append(all, int64(n))
		}
	}
	return all
}

func (q *query) number(name string, otherwise int64) int64 {
	all := q.numbers(name)
	if len(all) > 1 {
		q.fail("the parameter %s takes one number", name)
	}
	if len(all) == 0 {
		return otherwise
	}
	return all[0]
}

// done refuses a parameter that was not read. Ignoring a misspelt one would lose a key, or leave records unfiltered.
func (q *query) done() error {
	for _, name := range slices.Sorted(maps.Keys(q.values)) {
		if !slices.Contains(q.known, name) {
			q.fail("there is no parameter %.40q: expected %s", name, strings.Join(slices.Sorted(slices.Values(q.known)), ", "))
		}
	}
	return q.err
}
