package findings

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
)

// GivenUp reports the share groups that have given up records on a broker. Their lag does not show it.
// It leaves out the groups with a dead-letter topic, whose finding is that of WaitingLetters.
func GivenUp(img *metadata.Image, counts []sharefetch.GivenUp, broker int32, now time.Time) (all []Finding) {
	for _, g := range counts {
		if img.Topic(g.Topic) == nil || deadletter.Enabled(img, g.Group) {
			continue
		}
		text := fmt.Sprintf("share group %q gave up %s of %s on broker %d at the delivery limit, the last %s ago",
			g.Group, units.Count(g.Records, "record"), g.Topic, broker, units.FormatAge(now.Sub(g.Last).Milliseconds()))
		fix := "repair its consumers, and give the group a dead-letter topic, from which such records can be sent back; " +
			"`quire group events " + textfile.ShellQuote(g.Group) + "` lists their offsets" + backoffAdvice(img, g.Group)
		f := Finding{Kind: RecordsGivenUp, Subject: "group", Group: g.Group, Topic: g.Topic, Text: text, Fix: fix}
		all = append(all, f.OnNode(broker))
	}
	return all
}

// WaitingLetters reports the dead letters of a share group that have not been sent back. Unless exact is set, count is an upper bound.
func WaitingLetters(img *metadata.Image, group string, count int64, exact bool) []Finding {
	if count == 0 {
		return nil
	}
	letters := units.Count(count, "dead letter")
	if !exact {
		letters = "at most " + letters
	}
	topic := deadletter.Topic(img, group)
	return []Finding{{
		Kind: DeadLettersWaiting, Subject: "group", Group: group, Topic: topic,
		Text: fmt.Sprintf("share group %q has %s waiting in %s", group, letters, topic),
		Fix: "repair its consumers, and send the records back with `quire group redrive " + textfile.ShellQuote(group) +
			"`, whose flag --skip gives up those that cannot be sent" + backoffAdvice(img, group),
	}}
}

// backoffAdvice continues the fix for a group without a back-off.
func backoffAdvice(img *metadata.Image, group string) string {
	if _, backsOff := img.Config(metadata.GroupResource, group, "share.delivery.backoff.ms"); backsOff {
		return ""
	}
	return "; `quire group config " + textfile.ShellQuote(group) + " share.delivery.backoff.ms=10s` lets records outlast an outage"
}
