package private

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// The operations of a BackupRequest.
const (
	BackupDescribe  = "describe"  // lists the topics
	BackupMetadata  = "metadata"  // says how new the broker's metadata is; releases without mirrors answer INVALID_REQUEST
	BackupUsers     = "users"     // lists the SCRAM credentials
	BackupLogins    = "logins"    // lists them without their keys, and names the client; 0.8.0 answers INVALID_REQUEST
	BackupErasures  = "erasures"  // returns the erase requests of a topic's name, or all; 0.8.0 answers INVALID_REQUEST
	BackupPause     = "pause"     // holds back commits of transactions, and waits for those that are decided
	BackupResume    = "resume"    // ends a pause, and fails if it had expired
	BackupRevisions = "revisions" // returns the revisions of logs that the broker leads; older releases answer INVALID_REQUEST
	BackupWrite     = "write"     // changes partitions of closed or read-only topics
	BackupStrays    = "strays"    // describes the -stray directories
	BackupTail      = "tail"      // reads batches of such a directory, without the records that were erased
	BackupFilter    = "filter"    // returns the batches of its one write without the records that were erased
)

// A BackupRequest is a request of BackupKey, without the batches of its writes.
type BackupRequest struct {
	Op     string         `json:"op"`
	Pause  string         `json:"pause,omitempty"` // names the pause
	Topic  string         `json:"topic,omitempty"`
	Writes []RestoreWrite `json:"writes,omitempty"`
	Logs   []BackupLog    `json:"logs,omitempty"`
	Tail   TailPosition   `json:"tail,omitzero"`
}

// A TailPosition is a place in a directory of records that were set aside. Its zero Segment and Byte are the beginning.
type TailPosition struct {
	Directory string `json:"directory"`
	Segment   int64  `json:"segment"` // a base offset
	Byte      int64  `json:"byte"`
	Size      int64  `json:"size"`    // of the segment
	Skipped   int64  `json:"skipped"` // the invalid bytes of the directory so far
}

// A BackupLog names a partition in one leader epoch.
type BackupLog struct {
	TopicID     [16]byte `json:"topic_id"`
	Partition   int32    `json:"partition"`
	LeaderEpoch int32    `json:"leader_epoch"`
}

// A LogRevision stays the same while a log only grows at its end and loses records at its start.
type LogRevision struct {
	History  string `json:"history"`  // never repeats after the log was reopened or truncated
	Rewrites uint64 `json:"rewrites"` // rises with compaction, erasure and repair
}

// String returns "" for the zero value.
func (r LogRevision) String() string {
	if r.History == "" {
		return ""
	}
	return fmt.Sprintf("%s.%d", r.History, r.Rewrites)
}

// A RestoreWrite appends batches to a partition of a closed or read-only topic, or seals it. With neither it only asks for the offsets.
type RestoreWrite struct {
	TopicID   [16]byte      `json:"topic_id"`
	Partition int32         `json:"partition"`
	Origin    string        `json:"origin"`          // must be the topic's origin, or its MirrorState
	After     int64         `json:"after,omitempty"` // the log must end there; for a seal, there or later
	Size      int           `json:"size,omitempty"`  // of its batches
	Seal      bool          `json:"seal,omitempty"`  // aborts the open transactions
	Start     int64         `json:"start,omitempty"` // the records below it are deleted; older releases need Seal for that
	Reach     int64         `json:"reach,omitempty"` // the log skips to it as to Start, but keeps its records; 0.6.0 ignores it
	Source    RestoreSource `json:"source,omitzero"` // of its batches
}

// A RestoreSource is a topic in a backup. It decides which erase requests apply.
type RestoreSource struct {
	TopicID [16]byte `json:"topic_id"`
	Topic   string   `json:"topic"`
	Time    int64    `json:"time"` // of the backup, in ms
}

type BackupResponse struct {
	BackupResult
	Topics []BackupTopic     `json:"topics,omitempty"`
	Users  []ScramCredential `json:"users,omitempty"`
	Writes []BackupResult    `json:"writes,omitempty"`
	// Erasures answers BackupErasures. It has each request by its id.
	Erasures map[string]json.RawMessage `json:"erasures,omitempty"`
	// Logins and Principal answer BackupLogins.
	Logins    []Login `json:"logins,omitempty"`
	Principal string  `json:"principal,omitempty"`
	// Revisions has one for each of the request's logs.
	Revisions []LogRevision `json:"revisions,omitempty"`
	// RequestBytesMax is the broker's largest request size, in the answer to BackupDescribe. Older releases leave it out.
	RequestBytesMax int `json:"request_bytes_max,omitempty"`
	// Brokers is the number of registered brokers, in the answer to BackupDescribe. Releases without mirrors leave it out.
	Brokers int `json:"brokers,omitempty"`
	// Names has the names that are reserved for a mirror or handed over, in the answer to BackupDescribe. It is nil before 0.7.0.
	Names map[string]Mirror `json:"names,omitzero"`
	// MetadataOffset and OutOfService answer BackupMetadata. Those brokers are unfit, and lead nothing.
	MetadataOffset int64   `json:"metadata_offset,omitempty"`
	OutOfService   []int32 `json:"out_of_service,omitempty"`
	// Batches answers BackupFilter and BackupTail, which ends when there are none. Next follows them.
	Batches []byte       `json:"batches,omitempty"`
	Next    TailPosition `json:"next,omitzero"`
	// Directories answers BackupStrays. If more may follow, Next is the Tail of the next request.
	Directories []StrayDirectory `json:"directories,omitempty"`
}

// StraysPerPage bounds the directories that a broker reads for one answer.
const StraysPerPage = 250

// A StrayDirectory may have lost records of a partition.
type StrayDirectory struct {
	Path      string `json:"path"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	// SetAside is a metadata.Loss, if a replica has set the records aside after an election.
	SetAside json.RawMessage `json:"set_aside,omitempty"`
}

// A BackupResult has one of Kafka's error codes.
type BackupResult struct {
	Code    int16  `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
	End     int64  `json:"end,omitempty"`   // of the log after a write; all below it is committed
	Start   int64  `json:"start,omitempty"` // of the log after a write
}

type BackupTopic struct {
	Name   string           `json:"name"`
	ID     [16]byte         `json:"id"`
	Origin *string          `json:"origin,omitempty"` // nil unless the topic is closed for a restore
	Mirror Mirror           `json:"mirror,omitzero"`
	Erased int64            `json:"erased,omitempty"` // the time of its newest erase request, in ms
	Losses map[int32]string `json:"losses,omitempty"` // by partition, the id of its newest loss
	// Erasures is a hash of the ids of its erase requests. 0.8.0 leaves it out.
	Erasures string `json:"erasures,omitempty"`
	// Originals are the topics whose records it has. 0.8.0 leaves them out.
	Originals []Original `json:"originals,omitempty"`
}

// An Original is a metadata.Original.
type Original struct {
	Name        string   `json:"name"`
	ID          [16]byte `json:"id"`
	DeadLetters bool     `json:"dead_letters,omitempty"`
	Shared      bool     `json:"shared,omitempty"`
}

type ScramCredential struct {
	User       string `json:"user"`
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
}

// Version returns a text that differs between two passwords, and reveals neither.
func (c ScramCredential) Version() string {
	sum := sha256.Sum256(slices.Concat(c.StoredKey, c.ServerKey))
	return hex.EncodeToString(sum[:16])
}

// A Login is a ScramCredential without its keys.
type Login struct {
	User      string `json:"user"`
	Mechanism int8   `json:"mechanism"`
	Version   string `json:"version"`
}

// Encode returns the request with the batches of its writes.
func (r *BackupRequest) Encode(batches ...[]byte) (*Message, error) {
	head, err := json.Marshal(r)
	return &Message{APIKey: BackupKey, Body: append(binary.BigEndian.AppendUint32(nil, uint32(len(head))), head...), Rest: batches}, err
}

// Decode reads a request, and returns the batches of each write as views of body.
func (r *BackupRequest) Decode(body []byte) (batches [][]byte, _ error) {
	const headMax = 4 << 20
	if len(body) < 4 || int64(binary.BigEndian.Uint32(body)) > int64(min(len(body)-4, headMax)) {
		return nil, errors.New("the backup request is cut short or too large")
	}
	end := 4 + int(binary.BigEndian.Uint32(body))
	if err := json.Unmarshal(body[4:end], r); err != nil {
		return nil, err
	}
	body = body[end:]
	for _, w := range r.Writes {
		if w.Size < 0 || w.Size > len(body) {
			return nil, errors.New("the backup request lacks the batches that it announces")
		}
		batches, body = append(batches, body[:w.Size]), body[w.Size:]
	}
	return batches, nil
}
