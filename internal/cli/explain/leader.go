package explain

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/metadata/history"
)

func showLeaders(w io.Writer, body []byte) error {
	var all []struct {
		Report admin.LeaderReport
		Note   string
	}
	if err := json.Unmarshal(body, &all); err != nil {
		return err
	}
	for _, e := range all {
		r := e.Report
		who, since := "no leader", "before the last metadata snapshot"
		if r.Leader >= 0 {
			who = fmt.Sprintf("broker %d leads", r.Leader)
		}
		if r.Election != nil {
			since = timeText(r.Election.At) + ": " + r.Election.Cause
		}
		fmt.Fprintf(w, "%s: %s since %s\n  leader epoch %d, ISR %v, acks=all needs %d in sync\n", r.Partition, who, since, r.LeaderEpoch, r.ISR, r.MinISR)
		if e.Note != "" {
			fmt.Fprintf(w, "  %s\n", e.Note)
		}
		for _, one := range r.Replicas {
			fmt.Fprintf(w, "  broker %d: %s\n", one.Broker, replicaText(one))
		}
		if r.OpenElection != nil {
			fmt.Fprintf(w, "  election:\n    %s\n", strings.Join(r.OpenElection.Explanation, "\n    "))
		} else if r.OpenElectionUnknown != "" {
			fmt.Fprintf(w, "  the replicas' logs are unknown: %s\n", r.OpenElectionUnknown)
		}
		if len(r.History) > 1 {
			fmt.Fprintln(w, "  history:")
			for _, event := range r.History {
				fmt.Fprintf(w, "    %s %s\n", timeText(event.At), eventText(event))
			}
		}
	}
	return nil
}

func replicaText(r admin.ReplicaReport) string {
	text := "in sync"
	if d := r.Departure; d != nil {
		text = fmt.Sprintf("out of sync, %s at %s (%s)", d.Kind, timeText(d.At), d.Cause)
		if r.State != d.Cause {
			text += "; now " + r.State
		}
	} else if !r.InSync {
		text = "out of sync (" + r.State + ")"
	}
	if r.Eligible {
		text += "; eligible to lead"
	}
	if r.LogEnd >= 0 {
		text += fmt.Sprintf("; log end offset %d", r.LogEnd)
	}
	if r.LastFetch > 0 {
		text += fmt.Sprintf(", lag %d, last fetch %s", r.Lag, timeText(r.LastFetch))
	}
	return text
}

func eventText(e history.Event) string {
	switch {
	case e.Broker < 0:
		return "no leader: " + e.Cause
	case e.Cause == "":
		return fmt.Sprintf("broker %d %s", e.Broker, e.Kind)
	}
	return fmt.Sprintf("broker %d %s: %s", e.Broker, e.Kind, e.Cause)
}
