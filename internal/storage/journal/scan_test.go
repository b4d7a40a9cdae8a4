package journal

import (
	"bytes"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
)

// Whatever a file holds, the scan ends, and gives each entry's true position.
func FuzzScan(f *testing.F) {
	e := entry{TopicPartition{Topic: "orders", Partition: 3}, 7, 10, 11, []byte("batches")}
	f.Add(e.appendTo(e.appendTo(nil)), []byte("torn"))
	f.Add([]byte("short"), sealGroup(make([]byte, groupHeaderBytes), 9, 5))
	f.Fuzz(func(t *testing.T, entries, rest []byte) {
		content := append(sealGroup(append(make([]byte, groupHeaderBytes), entries...), 9, 1), rest...)
		s := scanner{each: func(_ *file, pos int64, e entry) {
			if !bytes.HasPrefix(content[pos:], e.batches) {
				t.Errorf("byte %d does not begin %q", pos, e.batches)
			}
		}}
		if err := s.scan(&file{File: vfs.Bytes(content), id: fileID{1, 9}}); err != nil {
			t.Error(err)
		}
	})
}

// Version 1 of the format must stay readable.
func TestFormat(t *testing.T) {
	e := entry{TopicPartition{Topic: "t", Partition: 3}, 7, 10, 11, []byte("BB")}
	got := sealGroup(e.appendTo(make([]byte, groupHeaderBytes)), 9, 2)
	const want = "\x00\x00\x00\x00\x00\x00\x00\x09" + "\x00\x00\x00\x00\x00\x00\x00\x02" + "\x00\x00\x00\x25" +
		"\x00\x00\x00\x00\x00\x00\x00\x07" + "\x00\x00\x00\x00\x00\x00\x00\x0a" + "\x00\x00\x00\x00\x00\x00\x00\x0b" +
		"\x00\x00\x00\x03" + "\x00\x01" + "\x00\x00\x00\x02" + "t" + "BB"
	if len(got) != sectorBytes || string(got[4:4+len(want)]) != want || !intact(got[:4+len(want)]) {
		t.Errorf("the group is %q", got)
	}
	if name := (fileID{1, 255}).name(); name != ".quire-journal-v1-00000000000000000001-r2-00000000000000ff" {
		t.Errorf("the file is named %s, and Quire 0.4.0 must not know that name", name)
	}
	if kind, id, err := parseName(".quire-journal-v1-00000000000000000001-00000000000000ff"); kind != groupsFile || id != (fileID{1, 255}) {
		t.Errorf("a file of Quire 0.4.0 is of kind %d and has the id %v: %v", kind, id, err)
	}
	if mark := Token(255).Mark(); mark != "09223372036854775807.journal-00000000000000ff.cleaned" || ParseMark(mark) != 255 {
		t.Errorf("the mark %s has the token %d", mark, ParseMark(mark))
	}
	if token := ParseMark(".quire-journal-00000000000000ff.deleted"); token != 255 {
		t.Errorf("the mark of Quire 0.4.0 has the token %d", token)
	}
	if name := (fileID{1, 255}).parkedName(); name != ".quire-journal-parked-00000000000000000001-00000000000000ff" {
		t.Errorf("the parked file is named %s", name)
	}
}
