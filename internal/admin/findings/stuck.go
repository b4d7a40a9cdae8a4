package findings

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/storage"
)

// A StallCause says what the consumer of a stuck partition does.
type StallCause string

const (
	// Retries means that it fetches the same record again and again, because it seeks back or restarts.
	Retries StallCause = "retries"
	// Stopped means that it has got the record, and has not fetched from the partition since.
	Stopped StallCause = "stopped"
	// Paused means that it does not fetch from the partition, and that nothing points to the next record as the cause.
	Paused StallCause = "paused"
)

// A Stall describes why a group does not advance on a partition.
type Stall struct {
	Cause StallCause `json:"cause"`
	// Offset is that of the first record that the consumer has not got past.
	Offset  int64   `json:"offset"`
	Seconds float64 `json:"seconds"` // for how long
	Client  Client  `json:"client"`
	// OfStreamsGroup means that the members must stop for a skip, since they cannot be made to rejoin.
	OfStreamsGroup bool `json:"ofStreamsGroup,omitempty"`
}

// CanSkip reports whether it may help to skip the record.
func (s Stall) CanSkip() bool { return s.Cause != Paused }

// Explain says what the consumer does.
func (s Stall) Explain() string {
	client := fmt.Sprintf("client %q at %s", s.Client.ID, s.Client.Host)
	switch s.Cause {
	case Retries:
		return fmt.Sprintf("%s fetches offset %d again and again", client, s.Offset)
	case Stopped:
		return fmt.Sprintf("%s got the record at offset %d, and has stopped fetching", client, s.Offset)
	}
	return client + " has the partition, but does not fetch from it"
}

// ResumeAdvice is the remedy for a stall that a skip does not help.
const ResumeAdvice = "if the application has paused the partition, resume it or restart the consumer"

// Commands returns the commands that read and skip the record.
func (s Stall) Commands(group string, tp storage.TopicPartition) (read, skip string) {
	return fmt.Sprintf("quire consume %s --partition %d --from %d --count 1", tp.Topic, tp.Partition, s.Offset),
		fmt.Sprintf("quire group reset %s --topic %s:%d --to-offset %d", textfile.ShellQuote(group), tp.Topic, tp.Partition, s.Offset+1)
}

// Finding reports the stall of a group.
func (s Stall) Finding(group string, tp storage.TopicPartition) Finding {
	fix := "read the consumer's log; " + ResumeAdvice
	if s.CanSkip() {
		read, skip := s.Commands(group, tp)
		fix = "read the consumer's log, and the record with `" + read + "`; repair the consumer, or skip the record with `" + skip + "`"
		if s.OfStreamsGroup {
			fix += " while the application is stopped"
		}
	}
	return Finding{
		Kind: GroupStuck, Subject: "group", Group: group, Topic: tp.Topic, Partition: &tp.Partition, Clients: []Client{s.Client},
		Text: fmt.Sprintf("group %q has not advanced on %s for %s: %s", group, tp, units.FormatAge(int64(s.Seconds*1000)), s.Explain()),
		Fix:  fix,
	}
}
