package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/transfer"
)

// A Selection says what is copied. Its patterns are regular expressions for whole names. Without Topics or Groups, all are copied.
type Selection struct {
	Topics         []string `json:"topics,omitempty"`
	ExcludedTopics []string `json:"excluded_topics,omitempty"`
	Groups         []string `json:"groups,omitempty"`
	ExcludedGroups []string `json:"excluded_groups,omitempty"`
	NoGroups       bool     `json:"no_groups,omitempty"`
	NoSecurity     bool     `json:"no_security,omitempty"`
	// NoConfigs leaves the copies the target's defaults, for a source that refuses DescribeConfigs.
	NoConfigs bool `json:"no_configs,omitempty"`
	// RetentionMs, unless it is 0, is the retention.ms of all copies. They then keep what the source deletes.
	RetentionMs int64 `json:"retention_ms,omitempty"`
	// Replicas is the replication factor of new copies. 0 means the source's or the target's default, whichever is higher.
	Replicas int `json:"replicas,omitempty"`
}

// Check fails if a pattern is invalid.
func (s Selection) Check() error {
	_, err := s.compile()
	return err
}

// ownRetention reports whether the copies can expire records that the source keeps.
func (s Selection) ownRetention() bool { return s.RetentionMs != 0 || s.NoConfigs }

// retentionConfigs returns the configs that RetentionMs gives to a copy.
func (s Selection) retentionConfigs(topic string) map[string]string {
	if s.RetentionMs == 0 || topic == metadata.SchemasTopic {
		return nil
	}
	return map[string]string{"retention.ms": strconv.FormatInt(s.RetentionMs, 10), "retention.bytes": "-1"}
}

// without returns a selection that leaves out more topics.
func (s Selection) without(patterns []string) Selection {
	s.ExcludedTopics = slices.Concat(s.ExcludedTopics, patterns)
	return s
}

// A Choice is the topics of one command: the named ones, or else all but those that match a pattern.
type Choice struct{ Topics, ExcludedTopics []string }

func (c Choice) all() bool { return len(c.Topics) == 0 }

// A selector is a Selection whose patterns are compiled.
type selector struct {
	Selection
	topic, group func(name string) bool
}

func (s selector) leavesOut(topic string) bool { return !s.topic(topic) }

func (s Selection) compile() (selector, error) {
	topic, topicErr := matcher(s.Topics, s.ExcludedTopics)
	group, groupErr := matcher(s.Groups, s.ExcludedGroups)
	return selector{
		Selection: s,
		topic:     func(name string) bool { return topic(name) && !transfer.IsInternal(name) },
		group:     func(name string) bool { return group(name) && !s.NoGroups },
	}, errors.Join(topicErr, groupErr)
}

func matcher(included, excluded []string) (func(string) bool, error) {
	in, inErr := compilePatterns(included)
	out, outErr := compilePatterns(excluded)
	return func(name string) bool {
		matches := func(r *regexp.Regexp) bool { return r.MatchString(name) }
		return (len(in) == 0 || slices.ContainsFunc(in, matches)) && !slices.ContainsFunc(out, matches)
	}, errors.Join(inErr, outErr)
}

func compilePatterns(patterns []string) (all []*regexp.Regexp, _ error) {
	for _, pattern := range patterns {
		_, err := regexp.Compile(pattern)
		whole, wholeErr := regexp.Compile(`^(?s:` + pattern + `)$`)
		if err := cmp.Or(err, wholeErr); err != nil {
			return nil, fmt.Errorf("%q is not a regular expression, such as 'orders.*': %w", pattern, err)
		}
		all = append(all, whole)
	}
	return all, nil
}

// plainNames returns the patterns that look like the name of one topic or group.
func plainNames(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return strings.ContainsAny(pattern, `\+*?()|[]{}^$`) })
}
