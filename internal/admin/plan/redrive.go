package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/admin/redrive"
	"github.com/quire-log/quire/internal/base/units"
)

// Readers are the other groups that get the records of a plan again. Unknown says why there may be more, or is "".
type Readers struct {
	Groups  []string
	Unknown string
}

// Redrive is the plan to send the dead letters of a report back. Those that arrive later do not affect it.
func Redrive(r redrive.Redrive, report redrive.Report, others Readers) *Preview {
	p := &Preview{}
	var sent int64
	for _, topic := range slices.Sorted(maps.Keys(report.Records)) {
		sent += report.Records[topic]
		p.Sayf(Plain, "This sends %s from %s back to %s.", units.Count(report.Records[topic], "record"), r.Topic, topic)
	}
	if report.Gone > 0 {
		named := redrive.Names(report.FirstGone, report.Gone)
		p.Sayf(Warning, "The original is gone for %s: %s.", units.Count(report.Gone, "dead letter"), named)
	}
	if r.Copies {
		for _, topic := range slices.Sorted(maps.Keys(report.Copies)) {
			sent += report.Copies[topic]
			p.Sayf(Plain, "This sends the copies in %d of them to %s.", report.Copies[topic], topic)
		}
	}
	for _, left := range report.LeftOut {
		p.Sayf(Warning, "This leaves out %s.", left)
	}
	if report.Held > 0 {
		p.Sayf(Plain, "A later run can still send %s.", units.Count(report.Held, "dead letter"))
	}
	if r.Skip && report.Letters > sent {
		p.Sayf(Loss, "No later run can send the dead letters that this one does not.")
	}
	others.describe(p, report.Topics())
	p.Of(report.TopicID)
	p.Same(r.Group, r.Copies, r.Skip, report.Ends)
	p.AtMost(sent)
	p.AtMost(report.Letters - sent - report.Held) // those that are given up
	p.AtMost(int64(len(others.Groups)))
	return p
}

func (o Readers) describe(p *Preview, topics []string) {
	if len(o.Groups) > 0 {
		p.Sayf(Warning, "These other groups will get the records again: %s.", units.Some(o.Groups))
	} else if o.Unknown == "" && len(topics) > 0 {
		p.Sayf(Plain, "No other group that you may describe reads %s.", strings.Join(topics, " or "))
	}
	if o.Unknown != "" {
		p.Sayf(Warning, "Further groups may get them again, because not all could be checked: %s.", o.Unknown)
	}
}
