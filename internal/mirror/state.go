package mirror

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/private"
)

// These are the records of metadata.MirrorTopic. Their values are JSON, and their times are in ms.

const (
	RunKey      = "run"
	RoleKey     = "role"
	TopicPrefix = "topic/" // the running mirror deletes these with their topic
	GroupPrefix = "group/" // and these with their group
	// TakenPrefix marks a group that reads a topic which was handed over. The mark and the group's record stay until a reservation
	// or a reversal gives that topic back to the mirror. keeps I10
	TakenPrefix = "taken/"
	// RightPrefix marks an ACL or a user that both clusters have had. The mark stays while either has it. keeps I10
	RightPrefix = "right/"
	// GrantPrefix has the grant of such a right, or of one that the mirror is about to add. keeps I17
	GrantPrefix = "grant/"
	// WithheldPrefix marks one that this cluster had removed before a reversal. The mark stays while only the source has it. keeps I13
	WithheldPrefix = "withheld/"
	// These are followed by the name of a topic, because they outlast its deletion. The running mirror deletes them with the name.
	OpeningPrefix  = "opening/"
	OriginalPrefix = "home/"
)

func ProgressKey(id [16]byte) string { return TopicPrefix + IDText(id) + "/progress" }
func EndingKey(id [16]byte) string   { return TopicPrefix + IDText(id) + "/ending" }

func MarksKey(id [16]byte, partition int32) string {
	return fmt.Sprintf("%s%s/%d", TopicPrefix, IDText(id), partition)
}

// A Run is the heartbeat of the process that mirrors, or did so last.
type Run struct {
	ID        string    `json:"id"`
	Process   string    `json:"process"`
	From      string    `json:"from"`
	Source    string    `json:"source"` // its cluster id
	Selection Selection `json:"selection"`
	Time      int64     `json:"time"`
	Ended     bool      `json:"ended,omitempty"`
	// KnowsRoles is false for a mirror of 0.8.0 or older.
	KnowsRoles bool `json:"knows_roles,omitempty"`
	// Whole is I6. It holds while each topic has the Ends of its progress.
	Whole bool `json:"whole,omitempty"`
	// OffsetsAhead means that group offsets were set without waiting for all the records of their time.
	OffsetsAhead bool     `json:"offsets_ahead,omitempty"`
	GroupsCopied int64    `json:"groups_copied,omitempty"` // the target has the group offsets that the source had then
	Warnings     []string `json:"warnings,omitempty"`
}

// A Progress describes a topic at the time of the run's heartbeat. That of an idle topic does not change.
type Progress struct {
	Run  string `json:"run"`           // the id of the run that wrote it
	Lag  *int64 `json:"lag,omitempty"` // in offsets; nil while some partition is not known
	Ends int64  `json:"ends"`          // the sum of the end offsets
	// Complete is the last time of which the copy has all records. 0 stands for the heartbeat's time.
	Complete     int64  `json:"complete,omitempty"`
	Waiting      string `json:"waiting,omitempty"` // why some partition is not being copied
	Transactions bool   `json:"transactions,omitempty"`
	Begun        int    `json:"begun,omitempty"` // the number of partitions that have reached the source's log start offset
}

// Marks are what must be remembered about a partition. Most have none, and so no record.
type Marks struct {
	// Diverged says why the source's log does not continue the copy. It ends if the source has the copy's last batch again.
	Diverged  string `json:"diverged,omitempty"`
	Unchecked bool   `json:"unchecked,omitempty"` // see I3
	// Differs is what the comparison of an unchecked partition has found. Each new process compares once more.
	Differs string `json:"differs,omitempty"`
	// Loss is the id of the last loss in the target that has made the partition unchecked.
	Loss   string `json:"loss,omitempty"`
	Missed missed `json:"missed,omitzero"`
}

func (m Marks) Stopped() string { return cmp.Or(m.Diverged, m.Differs) }

// missed is the last range of offsets that the source deleted before they were copied.
type missed struct {
	From    int64 `json:"from"`
	To      int64 `json:"to"` // exclusive
	Time    int64 `json:"time"`
	Earlier int64 `json:"earlier,omitempty"` // the number of offsets in earlier ranges
}

// Add returns m with a new last range, or a longer one.
func (m missed) Add(from, to int64) missed {
	if from != m.From {
		m.Earlier += m.To - m.From
	}
	return missed{From: from, To: to, Time: time.Now().UnixMilli(), Earlier: m.Earlier}
}

func (m missed) String() string {
	text := fmt.Sprintf("offsets %d to %d", m.From, m.To-1)
	if m.Earlier > 0 {
		text += fmt.Sprintf(", and %d earlier ones,", m.Earlier)
	}
	return text
}

// An Ending has the offsets at which the copied part of each partition of a topic ends, once the topic is being opened.
type Ending []int64

// An Opening describes a copy at the time of its promotion or failover.
type Opening struct {
	Created int64  `json:"created"` // that of its private.Mirror, which tells it from other topics of that name
	Time    int64  `json:"time"`
	Ends    Ending `json:"ends"`
}

// OpeningOf returns the zero value for a topic that 0.7.0 has opened, and for a name that was handed over without a copy.
func OpeningOf(t *Table, name string, m private.Mirror) Opening {
	if o := Get[Opening](t, OpeningPrefix+name); o.Created == m.Created {
		return o
	}
	return Opening{}
}

// OwnOffsets has, by partition, the source's offset that a mirror has committed last, or has left out because the group was ahead. keeps I5
// There are two while a commit is under way: the new one, and the one before or NoOffset.
type OwnOffsets map[string][]int64

const NoOffset = -1

// Reads reports whether the group has an offset in one of some sorted topics.
func (o OwnOffsets) Reads(topics []string) bool {
	for partition := range o {
		if IsPartitionOf(partition, topics) {
			return true
		}
	}
	return false
}

func IsPartitionOf(partition string, sortedTopics []string) bool {
	_, found := slices.BinarySearch(sortedTopics, partition[:max(strings.LastIndex(partition, "-"), 0)])
	return found
}

func IsTaken(t *Table, group string) bool { return Get[bool](t, TakenPrefix+group) }

// Of returns 0 for a partition that was never copied.
func (e Ending) Of(partition int32) int64 {
	if int(partition) < len(e) {
		return e[partition]
	}
	return 0
}

const (
	HeartbeatInterval = time.Second
	// LeaseTime is how long a heartbeat must stand still before another process takes over.
	LeaseTime = 3 * HeartbeatInterval
	// AbandonedAfter is the age of a heartbeat from which on that is not waited for. It allows for clocks that differ.
	AbandonedAfter = time.Minute
)
