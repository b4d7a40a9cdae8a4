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

// lettersShown is how long records that have a dead letter are reported. They are not lost, and a redrive does not end the finding.
const lettersShown = time.Hour

// GivenUp reports the share groups that have given up records on a broker. Their lag does not show it.
func GivenUp(img *metadata.Image, counts []sharefetch.GivenUp, broker int32, now time.Time) (all []Finding) {
	for _, g := range counts {
		if img.Topic(g.Topic) == nil || (deadletter.Enabled(img, g.Group) && now.Sub(g.Last) >= lettersShown) {
			continue
		}
		text := fmt.Sprintf("share group %q gave up %s of %s on broker %d at the delivery limit, the last %s ago",
			g.Group, units.Count(g.Records, "record"), g.Topic, broker, units.FormatAge(now.Sub(g.Last).Milliseconds()))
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
	} else {
		fix += "; `quire group events " + group + "` lists their offsets"
	}
	if _, backsOff := img.Config(metadata.GroupResource, g.Group, "share.delivery.backoff.ms"); !backsOff {
		fix += "; `quire group config " + group + " share.delivery.backoff.ms=10s` lets records outlast an outage"
	}
	return fix
}
