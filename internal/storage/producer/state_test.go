package producer

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"reflect"
	"slices"
	"testing"
)

func FuzzSnapshot(f *testing.F) {
	f.Add(appendSnapshot(nil, nil))
	f.Add(appendSnapshot(nil, map[int64]*entry{4000: {id: 4000, txnStart: 3, sent: []sentBatch{{150, 7, 11, 2, 6}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := parseSnapshot(b)
		if err == nil && len(all)*snapshotEntrySize > len(b) {
			t.Errorf("%d producers from %d bytes", len(all), len(b))
		}
	})
}

func TestSnapshotBytes(t *testing.T) {
	if got := hex.EncodeToString(appendSnapshot(nil, nil)); got != "000148674bc700000000" {
		t.Errorf("empty snapshot = %s", got)
	}
	p := newEntry(4000)
	p.epoch, p.lastTimestamp = 0, 1767225600010
	p.sent = []sentBatch{{150, 1767225600010, 11, 2, 6}}
	q := newEntry(4001)
	q.epoch, q.lastTimestamp, q.coordinatorEpoch, q.txnStart = 3, 1767225600020, 7, 158
	q.sent = []sentBatch{{160, 1767225600020, 4, 0, 6}}
	const want = "000111a5694a000000020000000000000fa000000000000b0000000000000096000000020000019b76daa80affffffffffffffffffffffff" +
		"0000000000000fa100030000000400000000000000a0000000000000019b76daa81400000007000000000000009e"
	b, err := hex.DecodeString(want)
	if err != nil {
		t.Fatal(err)
	}
	got := appendSnapshot(nil, map[int64]*entry{4000: p, 4001: q})
	all, err := parseSnapshot(got)
	if err != nil || len(all) != 2 {
		t.Fatal(err, len(all))
	}
	if all[0].id == 4000 && !bytes.Equal(got, b) { // the order of entries is a map's
		t.Errorf("snapshot = %x\nwant       %s", got, want)
	}
}

func TestWindowBytes(t *testing.T) {
	b := appendWindow(nil, 2, []producerWindow{{4000, 3, []sentBatch{{147, 1767225600010, 8, 2, 6}, {150, 1767225600020, 11, 2, 6}}}})
	got, want := hex.EncodeToString(b), "0002"+"CRC"+"00000001"+"0000000000000fa0"+"0003"+"02"+
		"00000008"+"0000000000000093"+"00000002"+"0000019b76daa80a"+"00000006"+
		"0000000b"+"0000000000000096"+"00000002"+"0000019b76daa814"+"00000006"
	want = want[:4] + got[4:12] + want[7:]
	if got != want {
		t.Errorf("window = %s\nwant     %s", got, want)
	}
	if all, err := parseWindow(b); err != nil || len(all) != 1 {
		t.Errorf("read: %v, %v", all, err)
	}
	b[20] ^= 1
	if _, err := parseWindow(b); err == nil {
		t.Error("a flipped bit is not noticed")
	}
}

func TestWindowBytesOfVersion1(t *testing.T) {
	b, err := hex.DecodeString("0001" + "00000000" + "00000001" + "0000000000000fa0" + "0003" + "02" +
		"00000008" + "0000000000000093" + "00000002" + "0000000000000007" +
		"0000000b" + "0000000000000096" + "00000002" + "0000000000000009")
	if err != nil {
		t.Fatal(err)
	}
	binary.BigEndian.PutUint32(b[2:], crc32.Checksum(b[6:], castagnoli))
	want := []producerWindow{{4000, 3, []sentBatch{{147, 7, 8, 2, -1}, {150, 9, 11, 2, -1}}}}
	if all, err := parseWindow(b); err != nil || !reflect.DeepEqual(all, want) {
		t.Errorf("read %v, %v", all, err)
	}
	if written := appendWindow(nil, 1, want); !bytes.Equal(written, b) {
		t.Errorf("wrote %x, want %x", written, b)
	}
}

// keeps I3
func TestEachLeaderEpochHasAWindow(t *testing.T) {
	for _, c := range []struct {
		batches []int // of each leader epoch
		want    []int32
	}{
		{[]int{7}, []int32{2, 3, 4, 5, 6}},
		{[]int{6, 6}, []int32{1, 2, 3, 4, 5, 7, 8, 9, 10, 11}},
		{[]int{2, 1, 7}, []int32{0, 1, 2, 5, 6, 7, 8, 9}},
		{[]int{5, 5, 5, 5, 3}, []int32{3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22}},
	} {
		p, sequence := newEntry(1), int32(0)
		for epoch, count := range c.batches {
			for range count {
				p.remember(sentBatch{lastOffset: Offset(sequence), lastSequence: sequence, leaderEpoch: int32(epoch)})
				sequence++
			}
		}
		var got []int32
		for _, s := range p.sent {
			got = append(got, s.lastSequence)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("after %v batches, the sequences %v are known, want %v", c.batches, got, c.want)
		}
	}
}

func TestAnOldWindowEndsBeforeTheSequencesWrapAround(t *testing.T) {
	p := newEntry(1)
	p.remember(sentBatch{})
	for i := range Offset(duplicateWindow) {
		p.remember(sentBatch{lastOffset: sentSpanMax + i, lastSequence: int32(sentSpanMax + i), leaderEpoch: 1})
	}
	if len(p.sent) != duplicateWindow || p.sent[0].leaderEpoch != 1 {
		t.Errorf("the known batches are %v", p.sent)
	}
}

func FuzzWindow(f *testing.F) {
	f.Add(appendWindow(nil, 1, nil))
	f.Add(appendWindow(nil, 2, []producerWindow{{4000, 3, []sentBatch{{147, 7, 8, 2, 6}, {150, 9, 11, 2, 6}}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if all, err := parseWindow(b); err == nil && !bytes.Equal(appendWindow(nil, uint16(b[1]), all), b) {
			t.Errorf("read %x, write %x", b, appendWindow(nil, uint16(b[1]), all))
		}
	})
}
