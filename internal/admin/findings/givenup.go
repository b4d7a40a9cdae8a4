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
func GivenUp(img *metadata.Image, counts []sharefetch.GivenUp, broker int32, now time.Time) (all []Finding) {
	for _, g := range counts {
		if img.Topic(g.Topic) == nil {
			continue
		}
		text := fmt.Sprintf("share group %q gave up %s of %s on broker %d, the last %s ago: %d at the delivery limit, and %d rejected",
			g.Group, units.Count(g.AtLimit+g.Rejected, "record"), g.Topic, broker, units.FormatAge(now.Sub(g.Last).Milliseconds()),
			g.AtLimit, g.Rejected)
		all = append(all, Finding{
			Kind: RecordsGivenUp, Subject: "group", Group: g.Group, Topic: g.Topic, Text: text, Fix: givenUpFix(img, g),
		}.OnNode(broker))
	}
	return all
}

func givenUpFix(img *metadata.Image, g sharefetch.GivenUp) string {
	group := textfile.ShellQuote(g.Group)
	fix := "repair its consumers, and give the group a dead-letter topic, from which such records can be sent back"
	if deadletter.Enabled(img, g.Group) {
		fix = "repair its consumers, and send the records back with `quire group redrive " + group + "`"
	} else if g.AtLimit > 0 {
		fix += "; `quire group events " + group + "` lists their offsets"
	}
	if _, backsOff := img.Config(metadata.GroupResource, g.Group, "share.delivery.backoff.ms"); g.AtLimit > 0 && !backsOff {
		fix += "; `quire group config " + group + " share.delivery.backoff.ms=10s` lets records outlast an outage"
	}
	return fix
}
