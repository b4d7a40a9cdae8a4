package tiered

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A remote segment consists of up to three objects. docs/contributors/formats/remote-segments.md describes them.
const (
	logSuffix      = ".log"
	manifestSuffix = ".manifest"
	snapshotSuffix = ".snapshot"
)

// blockBytes is the unit of checksums, reads and caching. It is part of the format.
const blockBytes = 2 << 20

// smallObjectMax bounds a manifest or a producer snapshot.
const smallObjectMax = 256 << 20

// key returns the key of one of a segment's objects in the store.
func (p namedPartition) key(s *remotelog.Segment, suffix string) string {
	return fmt.Sprintf("%s/%020d-%s%s", p.dir(), s.Base, kmeta.UUID(s.ID), suffix)
}

// dir returns the directory that has all objects of the partition.
func (p namedPartition) dir() string {
	return fmt.Sprintf("%.200s-%d-%s", p.Topic, p.Partition, p.topicID)
}

type digest struct {
	Bytes uint32 `json:"bytes"`
	CRC   uint32 `json:"crc32c"`
}

func digestOf(p []byte) digest { return digest{uint32(len(p)), objectstore.Checksum(0, p)} }

// A manifest is the object that holds a remote segment's indexes, checksums and leader epochs.
type manifest struct {
	remotelog.Index
	Blocks   []uint32             `json:"blocks"` // the CRC-32C of each block
	Epochs   []storage.EpochEntry `json:"epochs"`
	Snapshot digest               `json:"snapshot"`
}

// A locator is the custom metadata of a segment that Quire wrote.
type locator struct {
	manifest digest
	// tieredAt is an offset of the cluster metadata at which the topic existed and was tiered.
	tieredAt metadata.Offset
}

const locatorMagic = "quire\x01"

func (l locator) encode() []byte {
	b := kbin.AppendUint32([]byte(locatorMagic), l.manifest.Bytes)
	b = kbin.AppendUint32(b, l.manifest.CRC)
	return kbin.AppendInt64(b, int64(l.tieredAt))
}

// locatorOf decodes a segment's locator. It returns false for a segment that a Kafka plug-in wrote.
func locatorOf(s *remotelog.Segment) (locator, bool) {
	rest, byQuire := bytes.CutPrefix(s.Locator, []byte(locatorMagic))
	r := kbin.Reader{Src: rest}
	l := locator{digest{r.Uint32(), r.Uint32()}, metadata.Offset(r.Int64())}
	return l, byQuire && r.Ok()
}

// readChecked fills parts with consecutive bytes of an object, and verifies each part against its checksum in crcs. keeps I5
func readChecked(ctx context.Context, store objectstore.Store, key string, pos int64, crcs []uint32, parts ...[]byte) error {
	if err := store.Read(ctx, key, pos, parts...); err != nil {
		return err
	}
	for i, p := range parts {
		if objectstore.Checksum(0, p) != crcs[i] {
			return objectstore.DamagedError{Err: fmt.Errorf("%s is corrupt: wrong checksum for the %d bytes at %d", key, len(p), pos)}
		}
		pos += int64(len(p))
	}
	return nil
}

// readSmall reads and verifies a whole manifest or producer snapshot.
func readSmall(ctx context.Context, store objectstore.Store, key string, d digest) ([]byte, error) {
	if d.Bytes > smallObjectMax {
		return nil, fmt.Errorf("%s has %d bytes, more than the limit of %d", key, d.Bytes, smallObjectMax)
	}
	p := make([]byte, d.Bytes)
	return p, readChecked(ctx, store, key, 0, []uint32{d.CRC}, p)
}

func readManifest(ctx context.Context, store objectstore.Store, p namedPartition, s *remotelog.Segment) (*manifest, error) {
	l, _ := locatorOf(s)
	key := p.key(s, manifestSuffix)
	m := &manifest{}
	text, err := readSmall(ctx, store, key, l.manifest)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("%s: %w", key, err)
	}
	if int64(len(m.Blocks))*blockBytes < s.Bytes {
		return nil, fmt.Errorf("%s has too few checksums", key)
	}
	return m, nil
}

// buildManifest validates the batches of an upload. It returns the encoded manifest, and the CRC-32C of the whole segment.
func buildManifest(ctx context.Context, u *remotelog.Upload) (text []byte, crc uint32, err error) {
	m := manifest{Blocks: make([]uint32, (u.Bytes+blockBytes-1)/blockBytes), Epochs: u.History, Snapshot: digestOf(u.ProducerSnapshot)}
	pos := 0
	err = u.Scan(ctx, func(batch []byte) {
		crc = objectstore.Checksum(crc, batch)
		for len(batch) > 0 { // a batch can span several blocks
			block := pos / blockBytes
			n := min(len(batch), blockBytes-pos%blockBytes)
			m.Blocks[block] = objectstore.Checksum(m.Blocks[block], batch[:n])
			batch = batch[n:]
			pos += n
		}
	})
	if err != nil {
		return nil, 0, err
	}
	m.Index = u.Index
	text, err = json.Marshal(m)
	if max(len(text), len(u.ProducerSnapshot)) > smallObjectMax {
		err = fmt.Errorf("the indexes or the producer snapshot of segment %d exceed %d bytes", u.Base, smallObjectMax)
	}
	return text, crc, err
}
