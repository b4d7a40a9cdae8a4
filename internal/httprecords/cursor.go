package httprecords

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

const (
	cursorVersion = 1
	// cursorPartitionsMax keeps a cursor within the size of a request's header.
	cursorPartitionsMax = 1024
)

// A cursor is all that a reader needs to go on at any broker. keeps I3
type cursor struct {
	topic kmeta.UUID
	// seen is the newest metadata offset of the brokers that have served it. One that has less may not know the leaders that did.
	seen metadata.Offset
	// since is the oldest timestamp to take. An age would mean another time after each reconnection.
	since int64
	// all means that it has every partition of the topic, and gets those that are added.
	all    bool
	places []place // by partition
}

// A place is the offset that is read next.
type place struct {
	partition int32
	offset    int64
}

func (c cursor) clone() cursor {
	c.places = slices.Clone(c.places)
	return c
}

// appendTo ends the cursor with a checksum, so that one which was cut or mistyped leads to no other offsets.
func (c cursor) appendTo(text []byte) []byte {
	b := append(make([]byte, 0, 40+4*len(c.places)), cursorVersion)
	b = kbin.AppendBool(kbin.AppendUuid(b, c.topic), c.all)
	b = kbin.AppendVarlong(kbin.AppendVarlong(b, int64(c.seen)), c.since)
	next := int32(0)
	for _, p := range c.places {
		if !c.all {
			b = kbin.AppendVarint(b, p.partition-next)
		}
		b, next = kbin.AppendVarlong(b, p.offset), p.partition+1
	}
	return base64.RawURLEncoding.AppendEncode(text, binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

func parseCursor(text string) (cursor, error) {
	invalid := badRequest("the cursor is not one that a broker has given: copy all of it")
	b, err := base64.RawURLEncoding.DecodeString(text)
	end := len(b) - crc32.Size
	if err != nil || end < 1 || b[0] != cursorVersion || binary.BigEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[:end]) {
		return cursor{}, invalid
	}
	r := kbin.Reader{Src: b[1:end]}
	c := cursor{topic: r.Uuid(), all: r.Bool(), seen: metadata.Offset(r.Varlong()), since: r.Varlong()}
	for next := int64(0); len(r.Src) > 0 && r.Ok(); next++ {
		var skipped int32
		if !c.all {
			skipped = r.Varint()
		}
		offset := r.Varlong()
		if next += int64(skipped); skipped < 0 || next >= math.MaxInt32 || offset < 0 || len(c.places) == cursorPartitionsMax {
			return cursor{}, invalid
		}
		c.places = append(c.places, place{int32(next), offset})
	}
	if !r.Ok() || len(c.places) == 0 {
		return cursor{}, invalid
	}
	return c, nil
}
