package iceberg

import (
	"encoding/json"
	"slices"
	"strings"
	"time"
)

// Grace is how long a query may read a snapshot after it was replaced.
const Grace = time.Hour

// The table's properties, and one entry of a snapshot's summary.
const (
	stateProperty   = "quire.state"
	versionProperty = "quire.version" // another program's commit leaves it behind
	retiredEntry    = "quire.retired" // the keys of the objects that the parent uses, and this snapshot does not
)

// metadata is a version's object.
type metadata struct {
	FormatVersion      int               `json:"format-version"`
	TableUUID          string            `json:"table-uuid"`
	Location           string            `json:"location"`
	LastSequenceNumber int64             `json:"last-sequence-number"`
	LastUpdatedMs      int64             `json:"last-updated-ms"`
	LastColumnID       int               `json:"last-column-id"`
	CurrentSchemaID    int               `json:"current-schema-id"`
	Schemas            []Schema          `json:"schemas"`
	DefaultSpecID      int               `json:"default-spec-id"`
	PartitionSpecs     json.RawMessage   `json:"partition-specs"`
	LastPartitionID    int               `json:"last-partition-id"`
	DefaultSortOrderID int               `json:"default-sort-order-id"`
	SortOrders         json.RawMessage   `json:"sort-orders"`
	Properties         map[string]string `json:"properties"`
	CurrentSnapshotID  int64             `json:"current-snapshot-id"`
	Refs               map[string]ref    `json:"refs"`
	Snapshots          []snapshot        `json:"snapshots"` // the oldest first
	SnapshotLog        []logEntry        `json:"snapshot-log"`
}

type ref struct {
	SnapshotID int64  `json:"snapshot-id"`
	Type       string `json:"type"`
}

type snapshot struct {
	ID             int64             `json:"snapshot-id"`
	ParentID       int64             `json:"parent-snapshot-id,omitempty"`
	SequenceNumber int64             `json:"sequence-number"`
	TimestampMs    int64             `json:"timestamp-ms"`
	ManifestList   string            `json:"manifest-list"`
	Summary        map[string]string `json:"summary"`
	SchemaID       int               `json:"schema-id"`
}

type logEntry struct {
	SnapshotID  int64 `json:"snapshot-id"`
	TimestampMs int64 `json:"timestamp-ms"`
}

func newMetadata(id, location string) metadata {
	const noPartitionID = 999
	return metadata{
		FormatVersion: 2, TableUUID: id, Location: location, LastPartitionID: noPartitionID,
		PartitionSpecs: json.RawMessage(`[{"spec-id":0,"fields":[]}]`), SortOrders: json.RawMessage(`[{"order-id":0,"fields":[]}]`),
	}
}

func (m *metadata) current() snapshot { return m.Snapshots[len(m.Snapshots)-1] }

// expired counts the snapshots that were replaced at least Grace ago. keeps I4
func (m *metadata) expired(now time.Time) (n int) {
	for n+1 < len(m.Snapshots) && now.Sub(time.UnixMilli(m.Snapshots[n+1].TimestampMs)) >= Grace {
		n++
	}
	return n
}

// setSnapshots also sets all that follows from them.
func (m *metadata) setSnapshots(all []snapshot) {
	m.Snapshots, m.SnapshotLog = all, nil
	for _, s := range all {
		m.SnapshotLog = append(m.SnapshotLog, logEntry{s.ID, s.TimestampMs})
	}
	m.CurrentSnapshotID, m.LastSequenceNumber = m.current().ID, m.current().SequenceNumber
	m.Refs = map[string]ref{"main": {m.CurrentSnapshotID, "branch"}}
}

// retired returns the keys of the objects that only earlier snapshots use.
func (m *metadata) retired() (keys []string) {
	for _, s := range m.Snapshots[1:] {
		keys = slices.AppendSeq(keys, strings.FieldsSeq(s.Summary[retiredEntry]))
	}
	return keys
}
