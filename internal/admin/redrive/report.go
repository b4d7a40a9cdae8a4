package redrive

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/units"
)

// namedMax bounds the originals that a Report names for each reason.
const namedMax = 10

// A Report counts the dead letters of a plan or a run.
type Report struct {
	// Records counts by topic those whose original is sent.
	Records map[string]int64 `json:"records"`
	// Gone counts those without an original. Copies counts by topic those of them whose copy can be sent.
	Gone      int64            `json:"gone"`
	Copies    map[string]int64 `json:"copies"`
	FirstGone []string         `json:"firstGone"` // such as "jobs-0 at offset 7"
	// LeftOut has the others.
	LeftOut []*LeftOut `json:"leftOut"`
	// Letters counts all that were read.
	Letters int64 `json:"letters"`
	// Held counts all that are not sent and stay available for a later run.
	Held int64 `json:"held"`
	// Sent counts the records that a run has written, also if it has failed.
	Sent int64 `json:"sent"`
	// Ends says for each partition of the dead-letter topic how far it was read. Unfinished means that Until was the reason.
	Ends       map[int32]int64 `json:"ends"`
	Unfinished bool            `json:"unfinished,omitempty"`

	TopicID [16]byte `json:"-"` // of the dead-letter topic, in a plan
}

// LeftOut counts the dead letters that are not sent for one reason.
type LeftOut struct {
	Reason Reason   `json:"reason"`
	Count  int64    `json:"count"`
	First  []string `json:"first"`
	// Cause ends the sentence "This leaves out 2 dead letters". For Refused, it has the refusal of the first.
	Cause string `json:"cause"`
	// Held means that they stay available for a later run.
	Held bool `json:"held"`
}

// A Reason says why a dead letter is not sent although its record is there.
type Reason string

// The first three are final.
const (
	Aborted      Reason = "aborted"
	Superseded   Reason = "superseded"
	SentBefore   Reason = "sentBefore"
	Undecided    Reason = "undecided"
	PolicyUnseen Reason = "policyUnseen"
	Refused      Reason = "refused"
)

var causes = map[Reason]string{
	Aborted:      "whose transaction was aborted",
	Superseded:   "whose key has a later record in its compacted topic",
	SentBefore:   "that an interrupted run has already sent",
	Undecided:    "whose record, or a later one of its key, waits for an open transaction",
	PolicyUnseen: "whose key may have a later record, in a topic whose cleanup.policy you cannot see without DescribeConfigs",
	Refused:      "whose record the topic refuses",
}

func (r Reason) isFinal() bool { return r == Aborted || r == Superseded || r == SentBefore }

// Topics lists the topics that get records, if copies are sent too.
func (r Report) Topics() []string {
	topics := slices.AppendSeq(slices.Collect(maps.Keys(r.Records)), maps.Keys(r.Copies))
	slices.Sort(topics)
	return slices.Compact(topics)
}

// IsEmpty reports whether there was no dead letter at all.
func (r Report) IsEmpty() bool { return len(r.Records) == 0 && r.Gone == 0 && len(r.LeftOut) == 0 }

// Names lists some originals, and says how many more there are.
func Names(first []string, count int64) string {
	if more := count - int64(len(first)); more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(first, ", "), more)
	}
	return strings.Join(first, ", ")
}

func (l *LeftOut) String() string {
	return fmt.Sprintf("%s %s: %s", units.Count(l.Count, "dead letter"), l.Cause, Names(l.First, l.Count))
}

// add counts a dead letter whose fate is known.
func (r *Report) add(l *letter) {
	if r.Letters++; l.held {
		r.Held++
	}
	if l.gone {
		if r.Gone++; r.Gone <= namedMax {
			r.FirstGone = append(r.FirstGone, l.String())
		}
		if l.canSendCopy && l.reason == "" {
			r.Copies[l.Topic]++
		}
	} else if l.reason == "" {
		r.Records[l.Topic]++
	}
	if l.reason == "" {
		return
	}
	i := slices.IndexFunc(r.LeftOut, func(other *LeftOut) bool { return other.Reason == l.reason })
	if i < 0 {
		i, r.LeftOut = len(r.LeftOut), append(r.LeftOut, &LeftOut{Reason: l.reason, Cause: causes[l.reason], Held: l.held})
		if l.refusal != nil {
			r.LeftOut[i].Cause += fmt.Sprintf(" (%v)", l.refusal)
		}
	}
	if r.LeftOut[i].Count++; r.LeftOut[i].Count <= namedMax {
		r.LeftOut[i].First = append(r.LeftOut[i].First, l.String())
	}
}
