package findings

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

const lossFix = "quire cluster losses lists the offsets; reset the groups that had read the lost offsets, " +
	"run quire cluster restore-loss ID or produce the records again, and run quire cluster losses --acknowledge"

// Losses returns one finding for each topic with losses that are not acknowledged. It describes the first certain loss, if there is one.
func Losses(stored []metadata.StoredLoss) []Finding {
	byTopic := map[string][]metadata.Loss{}
	for _, l := range metadata.Incidents(stored) {
		if !l.Acknowledged {
			byTopic[l.Topic] = append(byTopic[l.Topic], l.Loss)
		}
	}
	var all []Finding
	for _, losses := range byTopic {
		shown := losses[0]
		for _, l := range losses {
			if l.Certain && !shown.Certain {
				shown = l
			}
		}
		f := lossFinding(shown, lossFix)
		if len(losses) > 1 {
			f.Text += fmt.Sprintf(" (1 of %d losses)", len(losses))
		}
		all = append(all, f)
	}
	return Merge(all)
}

// UnreportedLosses returns the findings for the losses that a broker has not yet been able to report to the controller.
func UnreportedLosses(broker int32, losses []metadata.Loss) (all []Finding) {
	for _, l := range losses {
		all = append(all, lossFinding(l, "the controller has not stored this loss yet; the broker's log says why").OnNode(broker))
	}
	return Merge(all)
}

func lossFinding(l metadata.Loss, fix string) Finding {
	place := "the cluster"
	verb := "may have lost"
	if l.Topic != "" {
		place = fmt.Sprintf("%s-%d", l.Topic, l.Partition)
	}
	if l.Certain {
		verb = "lost"
	}
	what := "records"
	if offsets := LostOffsets(l); offsets != "" {
		what = "the offsets " + offsets
	}
	found := time.UnixMilli(l.TimeMs).UTC().Format(time.RFC3339)
	f := New(false, RecordsLost, fmt.Sprintf("%s %s %s (%s, found %s): %s", place, verb, what, l.Cause, found, l.Detail), fix)
	f.Subject = "records"
	if l.Topic != "" {
		f.Topic, f.Partition = l.Topic, new(l.Partition)
	}
	return f
}

// LostOffsets describes the offsets of a loss. It returns "" if they are unknown.
func LostOffsets(l metadata.Loss) string {
	switch {
	case l.Topic == "" || (l.From < 0 && l.To < 0):
		return ""
	case l.To < 0:
		return fmt.Sprintf("from %d on", l.From)
	case l.From < 0:
		return fmt.Sprintf("up to %d", l.To-1)
	}
	return fmt.Sprintf("%d to %d", l.From, l.To-1)
}
