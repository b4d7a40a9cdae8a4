package consumer

import (
	"regexp"
	"slices"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/security/acl"
)

// updateRegexes deletes the regular expression that the member was the last to use, and resolves its present one if that is due.
// It reports whether the matching topics changed. Each expression is resolved for one of its own subscribers, so that the
// ACLs of a member with another subscription neither add nor remove topics. keeps I5
func (d *draft) updateRegexes() (changed bool) {
	c := d.c
	regex, previous := d.m.regex, d.was.regex
	if previous != "" && previous != regex && !d.uses(previous) {
		d.regexes[previous] = nil
		d.recs = append(d.recs, core.Tombstone(&kmeta.ConsumerGroupRegularExpressionKey{GroupID: c.name, RegularExpression: previous}))
	}
	if regex == "" {
		return false
	}
	resolvedAt, current := c.resolutions()[regex]
	if current && d.now.Sub(resolvedAt) < c.s.config.RegexRefreshInterval {
		return false
	}
	d.resolved = true
	topics := d.resolve(regex)
	if last, known := c.regexes[regex]; known && slices.Equal(last, topics) {
		return false
	}
	d.regexes[regex] = topics
	d.recs = append(d.recs, c.regexRecord(d.now, regex, topics))
	return true
}

func (d *draft) uses(regex string) bool {
	return slices.ContainsFunc(d.members(), func(m *member) bool { return m.regex == regex })
}

// resolve finds the topics whose whole names a regular expression matches, and that the member may describe.
func (d *draft) resolve(regex string) []string {
	topics := []string{}
	re, err := regexp.Compile(regex)
	if err != nil {
		return topics // written by Kafka, whose regular expression engine accepts slightly more
	}
	re.Longest() // anchors around the expression could change how it is parsed
	for t := range d.c.s.Image().Topics() {
		if re.FindString(t.Name) == t.Name && d.session.Has(acl.Describe, acl.Topic, t.Name) {
			topics = append(topics, t.Name)
		}
	}
	return topics
}
