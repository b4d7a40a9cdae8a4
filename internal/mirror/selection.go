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
	_, err := s.Compile()
	return err
}

// OwnRetention reports whether the copies can expire records that the source keeps.
func (s Selection) OwnRetention() bool { return s.RetentionMs != 0 || s.NoConfigs }

// RetentionConfigs returns the configs that RetentionMs gives to a copy.
func (s Selection) RetentionConfigs(topic string) map[string]string {
	if s.RetentionMs == 0 || topic == metadata.SchemasTopic {
		return nil
	}
	return map[string]string{"retention.ms": strconv.FormatInt(s.RetentionMs, 10), "retention.bytes": "-1"}
}

// Without returns a selection that leaves out more topics.
func (s Selection) Without(patterns []string) Selection {
	s.ExcludedTopics = slices.Concat(s.ExcludedTopics, patterns)
	return s
}

// A Choice is the topics of one command: the named ones, or else all but those that match a pattern.
type Choice struct{ Topics, ExcludedTopics []string }

func (c Choice) All() bool { return len(c.Topics) == 0 }

// A Selector is a Selection whose patterns are compiled.
type Selector struct {
	Selection
	Topic, Group func(name string) bool
}

func (s Selector) LeavesOut(topic string) bool { return !s.Topic(topic) }

func (s Selection) Compile() (Selector, error) {
	topic, topicErr := Matcher(s.Topics, s.ExcludedTopics)
	group, groupErr := Matcher(s.Groups, s.ExcludedGroups)
	return Selector{
		Selection: s,
		Topic:     func(name string) bool { return topic(name) && !transfer.IsInternal(name) },
		Group:     func(name string) bool { return group(name) && !s.NoGroups },
	}, errors.Join(topicErr, groupErr)
}

func Matcher(included, excluded []string) (func(string) bool, error) {
	in, inErr := CompilePatterns(included)
	out, outErr := CompilePatterns(excluded)
	return func(name string) bool {
		matches := func(r *regexp.Regexp) bool { return r.MatchString(name) }
		return (len(in) == 0 || slices.ContainsFunc(in, matches)) && !slices.ContainsFunc(out, matches)
	}, errors.Join(inErr, outErr)
}

func CompilePatterns(patterns []string) (all []*regexp.Regexp, _ error) {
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

// PlainNames returns the patterns that look like the name of one topic or group.
func PlainNames(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool { return strings.ContainsAny(pattern, `\+*?()|[]{}^$`) })
}
