package storage

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
)

func TestPartitionMetadata(t *testing.T) {
	m := vfs.NewMem()
	id, err := kmeta.ParseUUID("ZFkOhdZhQCqCaLughEDlbw")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ReadPartitionMetadata(m, "partition.metadata"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing: %v", err)
	}
	if err := WritePartitionMetadata(m, "partition.metadata", id); err != nil {
		t.Fatal(err)
	}
	b, err := vfs.ReadFile(m, "partition.metadata")
	if want := "version: 0\ntopic_id: ZFkOhdZhQCqCaLughEDlbw"; err != nil || string(b) != want {
		t.Errorf("bytes %q, %v, want %q", b, err, want)
	}
	if got, err := ReadPartitionMetadata(m, "partition.metadata"); got != id || err != nil {
		t.Errorf("read %v, %v", got, err)
	}
	for _, bad := range []string{
		"", "version: 0", "version: 1\ntopic_id: ZFkOhdZhQCqCaLughEDlbw", "version: -1\ntopic_id: ZFkOhdZhQCqCaLughEDlbw",
		"version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAA", "version: 0\ntopic_id: short", "version: 0\ntopic_id:ZFkOhdZhQCqCaLughEDlbw",
		"topic_id: ZFkOhdZhQCqCaLughEDlbw\nversion: 0", "version: 0\ntopic_id: ZFkOhdZhQCqCaLughEDl\rw", "\x00\x00\x00",
		"version: 0\ntopic_id: ZFkOhdZhQCqCaLughEDlbw\n\n",
	} {
		if id, err := parsePartitionMetadata(bad); err == nil {
			t.Errorf("%q: read as %v", bad, id)
		}
	}
	if _, err := parsePartitionMetadata("version: 0\ntopic_id: ZFkOhdZhQCqCaLughEDlbw\n"); err != nil {
		t.Errorf("with a last newline: %v", err)
	}
}
