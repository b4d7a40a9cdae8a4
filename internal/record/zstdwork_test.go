package record

import (
	"bytes"
	"io"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestALargeZstdPayloadIsDecompressedOnce(t *testing.T) {
	small, large := events(t, Zstd, 1<<20).Payload(), events(t, Zstd, 2<<20).Payload()
	for name, c := range map[string]struct {
		payload            []byte
		inOneStep, streams bool
	}{
		"small":      {small, true, false},
		"large":      {large, false, true},
		"two frames": {slices.Concat(large, small), true, true}, // one step accepts a wider window in the second frame
	} {
		z := zstdDecompressors.new()
		if err := z.reset(c.payload); err != nil {
			t.Fatal(err)
		}
		if inOneStep, streams := z.buf != nil, z.stream != nil; inOneStep != c.inOneStep || streams != c.streams {
			t.Errorf("%s: tried in one step: %v; streamed: %v", name, inOneStep, streams)
		}
		want := must.Get(newZstdDecoder(zstdWindow).DecodeAll(c.payload, make([]byte, 0, 4<<20)))
		if !bytes.Equal(must.Get(io.ReadAll(z)), want) {
			t.Errorf("%s: the content differs", name)
		}
		z.close()
	}
	for cut := 0; cut < len(large); cut += 997 {
		if looksLarge(large[:cut]) {
			t.Fatalf("the first %d bytes pass for a frame", cut)
		}
	}
}

func TestValidationDoesNotCopyWhatZstdHasDecompressed(t *testing.T) {
	var w window
	defer w.close()
	if err := w.open(events(t, Zstd, 1<<20), DefaultDecompressMax); err != nil {
		t.Fatal(err)
	}
	if block := w.in.(*zstdDecompressor).block; !w.ensure(1) || &w.view[0] != &block[0] {
		t.Error("the window is a copy")
	}
}
