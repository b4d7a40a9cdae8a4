package logfile

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"math"
	"reflect"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestSegmentListBytes(t *testing.T) {
	d := NewDir(vfs.NewMem(), "t-0")
	must.Succeed(t, d.FS.MkdirAll(d.Name(), 0o755))
	written := List{3, 8, []ListedSegment{{Base: 7, End: 9, Size: 4096, Health: Damaged, FirstCRC: 5}}, 6, true}
	must.Succeed(t, WriteSegmentList(d, &written))
	b, err := vfs.ReadFile(d.FS, d.Path(SegmentList))
	must.Succeed(t, err)
	const entryOf050 = "0000000000000007" + "0000000000000009" + "0000000000001000" + "01"
	old := must.Get(hex.DecodeString(entryOf050))
	list := must.Get(parseSegmentList(binary.BigEndian.AppendUint32(old, ^crc32.ChecksumIEEE(old))))
	if !list.Equal(&List{-1, math.MaxInt64, []ListedSegment{{Base: 7, End: 9, Size: 4096, Health: Damaged}}, 0, false}) {
		t.Errorf("a list of 0.5.0 is read as %+v", list)
	}
	if read := must.Get(parseSegmentList(b)); !reflect.DeepEqual(read, written) {
		t.Errorf("%+v is read as %+v", written, read)
	}
	const trailer = "7ffffffffffffffe" + "7fffffffffffffff" + "0000000000000006" + "ff" + "00000001"
	if got, want := hex.EncodeToString(b[:len(b)-4]), "ff"+"00000003"+"0000000000000008"+entryOf050+"00000005"+trailer; got != want {
		t.Errorf("entry = %s, want %s", got, want)
	}
	for bit := range 8 * len(b) {
		b[bit/8] ^= 1 << (bit % 8)
		if _, err := parseSegmentList(b); !NeedsRebuild(err) {
			t.Errorf("with bit %d flipped: %v", bit, err)
		}
		b[bit/8] ^= 1 << (bit % 8)
	}
}

// Whatever has a valid checksum is refused, or gives segments in order.
func FuzzSegmentList(f *testing.F) {
	f.Add(append(make([]byte, 15), 1, 0, 0, 0, 0, 0, 0, 0, 0, 0))
	f.Fuzz(func(t *testing.T, entries []byte) {
		listed, _ := parseSegmentList(binary.BigEndian.AppendUint32(entries, ^crc32.ChecksumIEEE(entries)))
		var inv Inventory
		inv.merge(listed.Segments)
		for i, s := range inv.Segments {
			if s.Fault() == nil || (i > 0 && s.Base <= inv.Segments[i-1].Base) {
				t.Errorf("%+v gives %+v", listed, inv.Segments)
			}
		}
	})
}
