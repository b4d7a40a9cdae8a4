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

// The objects of a segment. docs/reference/formats/remote-segments.md describes them.
const (
	logSuffix      = ".log"
	manifestSuffix = ".manifest"
	snapshotSuffix = ".snapshot"
)

// blockBytes is the unit of checksums, reads and caching. It is part of the format.
const blockBytes = 2 << 20

// smallObjectMax bounds a manifest or a producer snapshot.
const smallObjectMax = 256 << 20

func (p namedPartition) key(s *remotelog.Segment, suffix string) string {
	return fmt.Sprintf("%.200s-%d-%s/%020d-%s%s", p.Topic, p.Partition, p.topicID, s.Base, kmeta.UUID(s.ID), suffix)
}

type digest struct {
	Bytes uint32 `json:"bytes"`
	CRC   uint32 `json:"crc32c"`
}

func digestOf(p []byte) digest { return digest{uint32(len(p)), objectstore.Checksum(0, p)} }

type manifest struct {
	remotelog.Index
	Blocks   []uint32             `json:"blocks"` // CRC-32C
	Epochs   []storage.EpochEntry `json:"epochs"`
	Snapshot digest               `json:"snapshot"`
}

// A locator is the custom metadata of a segment that Quire wrote.
type locator struct {
	manifest digest
	// seen is an offset of the cluster metadata at which the topic existed and was tiered.
	seen metadata.Offset
}

const locatorMagic = "quire\x01"

func (l locator) encode() []byte {
	return kbin.AppendInt64(kbin.AppendUint32(kbin.AppendUint32([]byte(locatorMagic), l.manifest.Bytes), l.manifest.CRC), int64(l.seen))
}

// locatorOf is false for a segment that a Kafka plug-in wrote.
func locatorOf(s *remotelog.Segment) (locator, bool) {
	rest, ours := bytes.CutPrefix(s.Locator, []byte(locatorMagic))
	r := kbin.Reader{Src: rest}
	l := locator{digest{r.Uint32(), r.Uint32()}, metadata.Offset(r.Int64())}
	return l, ours && r.Ok()
}

// readChecked fills consecutive parts from an object. Each has its own checksum. keeps I5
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

func readSmall(ctx context.Context, store objectstore.Store, key string, d digest) ([]byte, error) {
	if d.Bytes > smallObjectMax {
		return nil, fmt.Errorf("%s has %d bytes, more than the limit of %d", key, d.Bytes, smallObjectMax)
	}
	p := make([]byte, d.Bytes)
	return p, readChecked(ctx, store, key, 0, []uint32{d.CRC}, p)
}

func readManifest(ctx context.Context, store objectstore.Store, p namedPartition, s *remotelog.Segment) (*manifest, error) {
	l, _ := locatorOf(s)
	key, m := p.key(s, manifestSuffix), &manifest{}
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

// describe checks a segment, and returns its manifest and its checksum.
func describe(ctx context.Context, u *remotelog.Upload) (text []byte, crc uint32, err error) {
	m, pos := manifest{Blocks: make([]uint32, (u.Bytes+blockBytes-1)/blockBytes), Epochs: u.History, Snapshot: digestOf(u.ProducerSnapshot)}, 0
	err = u.Scan(ctx, func(batch []byte) {
		for crc = objectstore.Checksum(crc, batch); len(batch) > 0; {
			n, sum := min(len(batch), blockBytes-pos%blockBytes), &m.Blocks[pos/blockBytes]
			*sum, batch, pos = objectstore.Checksum(*sum, batch[:n]), batch[n:], pos+n
		}
	})
	if err != nil {
		return nil, 0, err
	}
	m.Index = u.Index
	if text, err = json.Marshal(m); max(len(text), len(u.ProducerSnapshot)) > smallObjectMax {
		err = fmt.Errorf("the indexes or the producer snapshot of segment %d exceed %d bytes", u.Base, smallObjectMax)
	}
	return text, crc, err
}
