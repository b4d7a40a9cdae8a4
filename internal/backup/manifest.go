package backup

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// FormatVersion is the version of the format that this release writes, and the newest that it reads.
const FormatVersion = 1

const (
	manifestBytesMax = 1 << 30 // decompressed
	packBytesMax     = 1 << 30 // a pack holds one fetch response, which has at least one batch however large
	partitionsMax    = 1 << 20
	offsetMax        = 1 << 61
)

var (
	idPattern    = lazy.Regexp(`^\d{8}T\d{6}Z-[0-9a-f]{8}$`)
	packPattern  = lazy.Regexp(`^\d{8}T\d{6}Z-[0-9a-f]{8}/\d{1,10}$`)
	topicPattern = lazy.Regexp(`^[a-zA-Z0-9._-]+$`)

	errNewer = errors.New("it was written by a newer release: upgrade quire")
)

// A Manifest describes a backup, or the progress of one.
type Manifest struct {
	Format    int                       `json:"format"`
	ID        string                    `json:"id"`
	ClusterID string                    `json:"cluster_id"`
	Time      time.Time                 `json:"time"` // when the offsets were read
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
	// Erasures has all erase requests of the cluster. It is nil if the source does not give them out.
	Erasures []Erasure `json:"erasures,omitzero"`
	// LossAccepted means that the topics which this backup lacks were removed on purpose.
	LossAccepted bool `json:"loss_accepted,omitempty"`
}

// A Resource has the dynamic configs of a group, a client metrics subscription or a broker. A broker without a name means all brokers.
type Resource struct {
	Type    int8              `json:"type"` // the resource type in Kafka's protocol
	Name    string            `json:"name"`
	Configs map[string]string `json:"configs,omitempty"`
	Omitted []string          `json:"omitted,omitempty"` // keys whose values are not in the backup
}

// A Pack is an object that holds extents.
type Pack struct {
	Name string `json:"name"` // RUN/NUMBER
	Size int64  `json:"size"`
}

// A Topic is a topic in a backup.
type Topic struct {
	Name           string              `json:"name"`
	ID             string              `json:"id"` // in base 64; all zeros for a source without topic ids
	PartitionCount int                 `json:"partitions"`
	Replicas       int                 `json:"replicas"`
	Configs        map[string]string   `json:"configs,omitempty"`
	Originals      []metadata.Original `json:"originals,omitempty"`
	Partitions     []*Partition        `json:"-"` // each partition is a separate line of the stored manifest
}

// A Partition lists the extents that hold a partition's offsets from Start up to, but not including, End.
type Partition struct {
	Start     int64  `json:"start"`
	End       int64  `json:"end"`
	LastEpoch int32  `json:"last_epoch"` // of the last batch
	LastCRC   uint32 `json:"last_crc"`
	// Revision is the log's revision from before the extents were read or compared. It is empty if the broker returned none.
	Revision string `json:"revision,omitempty"`
	// Trimmed is an offset below which the first extent is known to have no whole batch.
	Trimmed int64 `json:"trimmed,omitempty"`
	// Confirmed becomes false when a gap in the offsets is copied, and true once the log is known to still have all the extents.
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
	MinTime int64  `json:"min_time"` // MinTime and MaxTime bound the batches' max timestamps, in ms; -1 if no batch has one
	MaxTime int64  `json:"max_time"`
	// WholeCRC is the CRC that it had before it lost its first batches, if it has.
	WholeCRC *uint32 `json:"whole_crc,omitempty"`
}

// An ACL is an access control entry. Its types, operation and permission are the numbers of Kafka's protocol.
type ACL struct {
	ResourceType int8   `json:"resource_type"`
	Resource     string `json:"resource"`
	PatternType  int8   `json:"pattern_type"`
	Principal    string `json:"principal"`
	Host         string `json:"host"`
	Operation    int8   `json:"operation"`
	Permission   int8   `json:"permission"`
}

// A Quota has the client quotas of one entity.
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

// dropUnusedPacks removes the packs that hold no extent from the manifest, and renumbers the extents' references to the others.
func (m *Manifest) dropUnusedPacks() {
	inUse := make([]bool, len(m.Packs))
	for _, p := range m.partitions {
		for _, e := range p.Extents {
			inUse[e.Pack] = true
		}
	}
	var used []Pack
	index := make([]int32, len(m.Packs))
	for i, pack := range m.Packs {
		if inUse[i] {
			index[i] = int32(len(used))
			used = append(used, pack)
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
	if err := m.check(); err != nil { // a backup whose manifest cannot be parsed must not be marked as good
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

// parseManifest decompresses, parses and checks a manifest. Gzip's checksum detects corruption.
func parseManifest(object []byte) (*Manifest, error) {
	z, err := gzip.NewReader(bytes.NewReader(object))
	if err != nil {
		return nil, err
	}
	return parseLines(io.LimitReader(z, manifestBytesMax))
}

func parseLines(r io.Reader) (*Manifest, error) {
	lines := json.NewDecoder(r)
	m := &Manifest{}
	err := lines.Decode(m) // Decode sets Format even if a newer format has changed the type of another field
	if m.Format > FormatVersion {
		return nil, fmt.Errorf("its format is %d: %w", m.Format, errNewer)
	}
	if err != nil {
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

// check validates the names, indexes and offsets in a manifest, so that other code can use them without further checks.
func (m *Manifest) check() error {
	for _, e := range m.Erasures {
		if err := e.Request.CheckKeys(); err != nil {
			return fmt.Errorf("erase request %.40q: %w", e.ID, err)
		}
	}
	if m.Format != FormatVersion || !idPattern().MatchString(m.ID) {
		return fmt.Errorf("format %d or id %q is invalid", m.Format, m.ID)
	}
	for _, p := range m.Packs {
		if !packPattern().MatchString(p.Name) || p.Size < 1 || p.Size > packBytesMax {
			return fmt.Errorf("pack %q of %d bytes is invalid", p.Name, p.Size)
		}
	}
	topics := map[string]*Topic{}
	for _, t := range m.Topics {
		validName := len(t.Name) <= 249 && topicPattern().MatchString(t.Name)
		if !validName || topics[t.Name] != nil || t.Replicas < 1 || len(t.Partitions) == 0 {
			return fmt.Errorf("topic %q is invalid or repeated", t.Name)
		}
		topics[t.Name] = t
		for n, p := range t.Partitions {
			if err := m.checkExtents(t.Name, n, p); err != nil {
				return err
			}
		}
	}
	for _, g := range m.Groups {
		for _, o := range g.Offsets {
			t := topics[o.Topic]
			inBackup := t.hasPartition(o.Partition) && o.Offset >= 0 && o.Offset <= t.Partitions[o.Partition].End
			if !inBackup {
				return fmt.Errorf("group %q has an offset outside its data, in %q", g.Name, o.Topic)
			}
		}
	}
	return nil
}

// checkExtents checks that the extents of a partition are in order, lie inside their packs, and end at the partition's end offset.
func (m *Manifest) checkExtents(topic string, number int, p *Partition) error {
	end := p.Start
	pack := int32(-1)
	for _, e := range p.Extents {
		inOrder := e.Pack > pack && e.End > end
		if !inOrder || !m.insidePack(e) {
			return fmt.Errorf("%s-%d has an invalid extent after offset %d", topic, number, end)
		}
		end, pack = e.End, e.Pack
	}
	if p.Start < 0 || p.End != end || end > offsetMax {
		return fmt.Errorf("%s-%d has offsets %d to %d, and batches up to %d", topic, number, p.Start, p.End, end)
	}
	return nil
}

// insidePack reports whether an extent's pack exists and contains the extent's bytes. e.Pack must not be negative.
func (m *Manifest) insidePack(e Extent) bool {
	return int(e.Pack) < len(m.Packs) && e.Pos >= 0 && e.Size >= 1 && int64(e.Pos)+int64(e.Size) <= m.Packs[e.Pack].Size
}

// hasPartition reports whether t, which may be nil, has a partition with the given number.
func (t *Topic) hasPartition(number int32) bool {
	return t != nil && number >= 0 && int(number) < len(t.Partitions)
}
