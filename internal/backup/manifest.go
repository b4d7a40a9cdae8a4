package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"time"

	"github.com/quire-log/quire/internal/private"
)

// FormatVersion is the version of the format that this release writes, and the newest that it reads.
const FormatVersion = 1

const (
	manifestBytesMax = 1 << 30 // decompressed
	packBytesMax     = 1 << 30 // a pack is one fetch response, and so at least one batch
	partitionsMax    = 1 << 20
	offsetMax        = 1 << 61
)

var (
	idPattern    = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{8}$`)
	packPattern  = regexp.MustCompile(`^\d{8}T\d{6}Z-[0-9a-f]{8}/\d{1,10}$`)
	topicPattern = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)

	errNewer = errors.New("it was written by a newer release: upgrade quire")
)

// A Point says how a backup's offsets were read.
type Point string

const (
	Paused Point = "paused" // while Quire's coordinators held back commits
	Idle   Point = "idle"   // from brokers that cannot pause, twice with the same result and without an open transaction
	Live   Point = "live"   // from such brokers while they changed: a transaction may be there in part
)

// A Manifest describes a backup, or the progress of one.
type Manifest struct {
	Format    int                       `json:"format"`
	ID        string                    `json:"id"`
	ClusterID string                    `json:"cluster_id"`
	Time      time.Time                 `json:"time"` // of the point
	Point     Point                     `json:"point,omitempty"`
	PauseMs   float64                   `json:"pause_ms,omitempty"`
	Warnings  []string                  `json:"warnings,omitempty"`
	Packs     []Pack                    `json:"packs,omitempty"` // in the order of writing
	Topics    []*Topic                  `json:"topics,omitempty"`
	Groups    []Group                   `json:"groups,omitempty"`
	ACLs      []ACL                     `json:"acls,omitempty"`
	Quotas    []Quota                   `json:"quotas,omitempty"`
	Users     []private.ScramCredential `json:"users,omitempty"`
	Resources []Resource                `json:"resources,omitempty"`
	// LossAccepted means that the topics which this backup lacks were removed on purpose.
	LossAccepted bool `json:"loss_accepted,omitempty"`
}

// A Resource has the dynamic configs of a group, of a client metrics subscription, of a broker, or without a name of all brokers.
type Resource struct {
	Type    int8              `json:"type"` // the number of Kafka's protocol
	Name    string            `json:"name"`
	Configs map[string]string `json:"configs,omitempty"`
	Omitted []string          `json:"omitted,omitempty"` // keys whose values are not in the backup
}

// A Pack is an object that holds extents.
type Pack struct {
	Name string `json:"name"` // RUN/NUMBER
	Size int64  `json:"size"`
}

type Topic struct {
	Name           string            `json:"name"`
	ID             string            `json:"id"` // in base 64; all zeros for a source without topic ids
	PartitionCount int               `json:"partitions"`
	Replicas       int               `json:"replicas"`
	Configs        map[string]string `json:"configs,omitempty"`
	Partitions     []*Partition      `json:"-"` // each has a line of its own
}

// A Partition holds the offsets from Start to End.
type Partition struct {
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	LastEpoch int32  `json:"last_epoch"` // of the last batch
	LastCRC   uint32 `json:"last_crc"`
	// Revision is that of the log before the extents were read or compared. It is empty if the broker gave none.
	Revision string `json:"revision,omitempty"`
	// Confirmed is false from copying a gap in the offsets until the log has shown that it still has all the extents.
	Confirmed bool     `json:"confirmed,omitempty"`
	Extents   []Extent `json:"extents,omitempty"`
}

// An Extent is consecutive whole batches of a partition in a pack.
type Extent struct {
	Pack    int32  `json:"pack"` // index in Packs
	Pos     int32  `json:"pos"`
	Size    int32  `json:"size"`
	CRC     uint32 `json:"crc"`
	End     int64  `json:"end"`      // the offset after its last batch
	MinTime int64  `json:"min_time"` // the least and the greatest of the batches' largest timestamps, in ms; -1: none has one
	MaxTime int64  `json:"max_time"`
}

type Group struct {
	Name    string        `json:"name"`
	Offsets []GroupOffset `json:"offsets"`
	Share   bool          `json:"share,omitempty"` // a share group, with its start offsets
}

type GroupOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
}

// An ACL has the numbers of Kafka's protocol.
type ACL struct {
	ResourceType int8   `json:"resource_type"`
	Resource     string `json:"resource"`
	PatternType  int8   `json:"pattern_type"`
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    int8   `json:"operation"`
	Permission   int8   `json:"permission"`
}

type Quota struct {
	Entity map[string]*string `json:"entity"` // by type; null is the default entity
	Values map[string]float64 `json:"values"`
}

func (p *Partition) bytes() (n int64) {
	for _, e := range p.Extents {
		n += int64(e.Size)
	}
	return n
}

// Bytes is the size of the topic's batches.
func (t *Topic) Bytes() (n int64) {
	for _, p := range t.Partitions {
		n += p.bytes()
	}
	return n
}

// Bytes is the size of all batches.
func (m *Manifest) Bytes() (n int64) {
	for _, t := range m.Topics {
		n += t.Bytes()
	}
	return n
}

// partitions yields every partition, with its topic.
func (m *Manifest) partitions(yield func(*Topic, *Partition) bool) {
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			if !yield(t, p) {
				return
			}
		}
	}
}

func (m *Manifest) topic(name string) *Topic {
	for _, t := range m.Topics {
		if t.Name == name {
			return t
		}
	}
	return nil
}

// dropUnusedPacks removes the packs that hold no extent.
func (m *Manifest) dropUnusedPacks() {
	index := make([]int32, len(m.Packs))
	for _, p := range m.partitions {
		for _, e := range p.Extents {
			index[e.Pack] = 1
		}
	}
	var used []Pack
	for i, pack := range m.Packs {
		if index[i] != 0 {
			index[i], used = int32(len(used)), append(used, pack)
		}
	}
	for _, p := range m.partitions {
		for i := range p.Extents {
			p.Extents[i].Pack = index[p.Extents[i].Pack]
		}
	}
	m.Packs = used
}

func (m *Manifest) encode() ([]byte, error) {
	for _, t := range m.Topics {
		t.PartitionCount = len(t.Partitions)
	}
	if err := m.check(); err != nil { // what cannot be read must not become a good backup
		return nil, fmt.Errorf("the manifest would be invalid: %w", err)
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	counted := &countingWriter{Writer: z}
	lines := json.NewEncoder(counted)
	err := lines.Encode(m)
	for _, p := range m.partitions {
		err = errors.Join(err, lines.Encode(p))
	}
	if err = errors.Join(err, z.Close()); err == nil && counted.n >= manifestBytesMax {
		err = errors.New("the manifest has grown too large: make a backup with --full")
	}
	return out.Bytes(), err
}

type countingWriter struct {
	io.Writer
	n int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.n += int64(len(p))
	return w.Writer.Write(p)
}

// parseManifest reads and checks a manifest. The checksum is gzip's.
func parseManifest(object []byte) (*Manifest, error) {
	z, err := gzip.NewReader(bytes.NewReader(object))
	if err != nil {
		return nil, err
	}
	return parseLines(io.LimitReader(z, manifestBytesMax))
}

func parseLines(r io.Reader) (*Manifest, error) {
	lines, m := json.NewDecoder(r), &Manifest{}
	err := lines.Decode(m) // a field of another type does not stop it
	if m.Format > FormatVersion {
		return nil, fmt.Errorf("its format is %d: %w", m.Format, errNewer)
	} else if err != nil {
		return nil, err
	}
	total := 0
	for _, t := range m.Topics {
		if t == nil || t.PartitionCount < 1 || t.PartitionCount > partitionsMax-total {
			return nil, errors.New("a topic has no partitions, or too many")
		}
		total += t.PartitionCount
		for range t.PartitionCount {
			p := &Partition{}
			if err := lines.Decode(p); err != nil {
				return nil, fmt.Errorf("a partition of topic %q: %w", t.Name, err)
			}
			t.Partitions = append(t.Partitions, p)
		}
	}
	if _, err := lines.Token(); err != io.EOF {
		return nil, errors.Join(errors.New("it does not end after its last partition"), err)
	}
	return m, m.check()
}

// check establishes all that the users of a manifest rely on.
func (m *Manifest) check() error {
	if m.Format != FormatVersion || !idPattern.MatchString(m.ID) {
		return fmt.Errorf("format %d or id %q is invalid", m.Format, m.ID)
	}
	for _, p := range m.Packs {
		if !packPattern.MatchString(p.Name) || p.Size < 1 || p.Size > packBytesMax {
			return fmt.Errorf("pack %q of %d bytes is invalid", p.Name, p.Size)
		}
	}
	topics := map[string]*Topic{}
	for _, t := range m.Topics {
		if len(t.Name) > 249 || !topicPattern.MatchString(t.Name) || topics[t.Name] != nil || t.Replicas < 1 || len(t.Partitions) == 0 {
			return fmt.Errorf("topic %q is invalid or repeated", t.Name)
		}
		topics[t.Name] = t
		for n, p := range t.Partitions {
			end, pack := p.Start, int32(-1)
			for _, e := range p.Extents {
				if e.Pack <= pack || int(e.Pack) >= len(m.Packs) || e.Pos < 0 || e.Size < 1 || int64(e.Pos)+int64(e.Size) > m.Packs[e.Pack].Size || e.End <= end {
					return fmt.Errorf("%s-%d has an invalid extent after offset %d", t.Name, n, end)
				}
				end, pack = e.End, e.Pack
			}
			if p.Start < 0 || p.End != end || end > offsetMax {
				return fmt.Errorf("%s-%d has offsets %d to %d, and batches up to %d", t.Name, n, p.Start, p.End, end)
			}
		}
	}
	for _, g := range m.Groups {
		for _, o := range g.Offsets {
			if t := topics[o.Topic]; t == nil || o.Partition < 0 || int(o.Partition) >= len(t.Partitions) || o.Offset < 0 || o.Offset > t.Partitions[o.Partition].End {
				return fmt.Errorf("group %q has an offset outside its data, in %q", g.Name, o.Topic)
			}
		}
	}
	return nil
}
