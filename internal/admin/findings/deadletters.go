package findings

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
)

const (
	// lossShown is how long a lost dead letter stays a finding.
	lossShown = 24 * time.Hour
	// stallShown is how long writes must have failed to become a finding. A failover takes less.
	stallShown = 30 * time.Second
)

func deadLetters(problem bool, group, text, fix string) Finding {
	return Finding{
		Problem: problem, Kind: DeadLetters, Subject: "group", Group: group, Text: fmt.Sprintf("group %q %s", group, text), Fix: fix,
	}
}

// DeadLetterTopics reports the groups whose next dead letter would be lost.
func DeadLetterTopics(img *metadata.Image, settings config.Layers) (all []Finding) {
	for _, group := range deadletter.Groups(img) {
		all = append(all, DeadLetterSetup(deadletter.SetupOf(img, settings, group))...)
	}
	return Merge(all)
}

// DeadLetterSetup is DeadLetterTopics for one group.
func DeadLetterSetup(s deadletter.Setup) []Finding {
	if !s.Enabled {
		return []Finding{deadLetters(false, s.Group, "names a dead-letter topic, which gets no records below share.version 2",
			"finalize it with `kafka-features.sh upgrade --feature share.version=2`, once no node has to go back to an older release")}
	}
	if refusal := s.Check(); refusal != nil {
		return []Finding{deadLetters(true, s.Group, "cannot write dead letters: "+refusal.Error(), refusal.Fix)}
	}
	return nil
}

// DeadLetterWrites reports the dead letters that a broker has lost, or cannot write.
func DeadLetterWrites(groups []deadletter.Stats, broker int32, now time.Time) (all []Finding) {
	for _, g := range groups {
		lost := func(l deadletter.Tally, what string) {
			if l.Records > 0 && now.Sub(l.At) < lossShown {
				text := fmt.Sprintf("had dead letters %s on broker %d (%d in all), the last %s ago for %s: %s",
					what, broker, l.Records, units.FormatAge(now.Sub(l.At).Milliseconds()), l.Where, l.Cause)
				all = append(all, deadLetters(false, g.Group, text, l.Fix+"; the broker's log lists all offsets"))
			}
		}
		lost(g.Dropped, "dropped")
		lost(g.WithoutCopy, "written without the key and value")
		if d := g.Stall.Lasted(now); d >= stallShown {
			text := fmt.Sprintf("has not been able to write dead letters of %s for %s: %s",
				g.Stall.Where, units.FormatAge(d.Milliseconds()), g.Stall.Cause)
			all = append(all, deadLetters(true, g.Group, text, "make the dead-letter topic writable and the source readable; "+
				"they are retried, and delivery pauses when share.partition.max.record.locks is reached"))
		}
	}
	return all
}
