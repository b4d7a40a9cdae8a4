package tables

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/tables/iceberg"
)

// Forever is the Keep of a table that keeps all rows.
const Forever time.Duration = -1

// stateFormat is raised when an earlier release would misread the state.
const stateFormat = 1

// Content says what the rows of a table have. It is fixed once a row has a value.
type Content struct {
	Drop []string `json:"drop,omitempty"`
	Set  []string `json:"set,omitempty"`
	Raw  bool     `json:"raw,omitempty"` // values are not decoded
}

func (c Content) redacts() bool { return len(c.Drop)+len(c.Set) > 0 }
func (c Content) isZero() bool  { return !c.redacts() && !c.Raw }

// String returns the flags that choose the content, in a fixed order.
func (c Content) String() string {
	var flags []string
	for _, field := range c.Drop {
		flags = append(flags, "--drop "+field)
	}
	for _, field := range c.Set {
		flags = append(flags, "--set "+field)
	}
	if c.Raw {
		flags = append(flags, "--raw")
	}
	slices.Sort(flags)
	return strings.Join(flags, " ")
}

// state is what a table's metadata stores for its writer.
type state struct {
	Format    int      `json:"format"`
	ClusterID string   `json:"cluster_id"`
	TopicID   string   `json:"topic_id"`
	FormerIDs []string `json:"former_ids,omitempty"` // of the topics that it has continued
	CreatedMs int64    `json:"created_ms"`
	KeepMs    int64    `json:"keep_ms"` // negative: forever
	Compacted bool     `json:"compacted,omitempty"`
	Content

	Partitions []position       `json:"partitions"`
	Sources    map[int][]string `json:"sources,omitempty"` // see columns.Set
	HasValues  bool             `json:"has_values,omitempty"`
	// FieldsFound means that each field of Content has occurred.
	FieldsFound bool `json:"fields_found,omitempty"`
	// HasSchema means that the values should name a schema, and HasPlain that the first one rightly did not.
	HasSchema bool `json:"has_schema,omitempty"`
	HasPlain  bool `json:"has_plain,omitempty"`
	// Sample names the last schema that was found, as the start of a value does.
	Sample []byte `json:"sample,omitempty"`

	Erased []string `json:"erased,omitempty"` // the ids of the requests that are applied
	// Truncated says where the topic has lost records that the table has. The topic does not show that for long.
	Truncated string `json:"truncated,omitempty"`
	Stop      stop   `json:"stop,omitzero"`

	// CompleteMs is a time before which the table has read all records. It is updated only together with the offsets.
	CompleteMs int64 `json:"complete_ms"`
	// MissedMs, unless it is 0, is the first time after which compaction may have removed a tombstone before the table had read it.
	MissedMs int64 `json:"missed_ms,omitempty"`
}

// A stop is why the last pass could not do all its work.
type stop struct {
	Text     string `json:"text"`
	Registry bool   `json:"registry,omitempty"` // it has none of the topic's schemas
}

// forgetStarts follows the removal of rows whose offsets are not known.
func (s *state) forgetStarts() {
	for i := range s.Partitions {
		s.Partitions[i].Start = s.Partitions[i].Next
	}
}

// A position is how far a table has one partition.
type position struct {
	Start int64 `json:"start"` // each committed record from here up to Next has a row
	Next  int64 `json:"next"`
	Last  mark  `json:"last,omitzero"`
}

// A mark recognizes the record of a partition's last row. It has nothing that could reveal the record's content.
type mark struct {
	End       int64 `json:"end"` // the offset after it; 0 if there is none
	Epoch     int32 `json:"epoch"`
	Timestamp int64 `json:"timestamp"`
	Bytes     int   `json:"bytes"`
}

func stateOf(t *iceberg.Table) (s state, _ error) {
	if err := json.Unmarshal([]byte(t.State()), &s); err != nil {
		return s, fmt.Errorf("the state of the table at %s is damaged: %w", t.Location(), err)
	}
	if s.Format != stateFormat {
		return s, fmt.Errorf("a later release of Quire has written the table at %s: use that one", t.Location())
	}
	return s, nil
}

func (s *state) keep() time.Duration {
	if s.KeepMs < 0 {
		return Forever
	}
	return time.Duration(s.KeepMs) * time.Millisecond
}

func (s *state) setKeep(keep time.Duration) {
	s.KeepMs = keep.Milliseconds()
	if keep == Forever {
		s.KeepMs = -1
	}
}

// position returns that of a partition, which may be new.
func (s *state) position(partition int) position {
	if partition < len(s.Partitions) {
		return s.Partitions[partition]
	}
	return position{}
}
