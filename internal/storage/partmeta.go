package storage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A partition.metadata is two lines, the last without its newline:
//
//	version: 0
//	topic_id: ZFkOhdZhQCqCaLughEDlbw
//
// partMetaBytesMax bounds how much of the file is read.
const partMetaBytesMax = 4096

// ErrPartitionMetadata means that a partition.metadata was read, and is malformed.
var ErrPartitionMetadata = errors.New("the file is damaged")

// ReadPartitionMetadata reads the topic id in a partition.metadata. A missing file is an fs.ErrNotExist.
func ReadPartitionMetadata(fsys vfs.FS, name string) (kmeta.UUID, error) {
	b, err := logfile.ReadAtMost(fsys, name, partMetaBytesMax)
	if err != nil {
		return kmeta.UUID{}, err
	}
	id, err := parsePartitionMetadata(string(b))
	if err != nil {
		return kmeta.UUID{}, fmt.Errorf("%s: %w: %w", name, ErrPartitionMetadata, err)
	}
	return id, nil
}

func parsePartitionMetadata(text string) (kmeta.UUID, error) {
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	if len(lines) != 2 {
		return kmeta.UUID{}, fmt.Errorf("%d lines, want 2", len(lines))
	}
	var values [2]string
	for i, key := range []string{"version", "topic_id"} {
		k, v, ok := strings.Cut(lines[i], ":")
		if !ok || k != key || v == "" || strings.TrimLeft(v, " \t") == v {
			return kmeta.UUID{}, fmt.Errorf("malformed line %.80q, want %s: …", lines[i], key)
		}
		values[i] = strings.TrimSpace(v)
	}
	if values[0] != "0" {
		return kmeta.UUID{}, fmt.Errorf("version is %.40q, want 0", values[0])
	}
	id, err := kmeta.ParseUUID(values[1])
	if err != nil {
		return kmeta.UUID{}, err
	}
	if id == (kmeta.UUID{}) {
		return kmeta.UUID{}, errors.New("the topic id is zero")
	}
	return id, nil
}

// WritePartitionMetadata replaces a partition.metadata atomically; its name is durable once the directory is.
func WritePartitionMetadata(fsys vfs.FS, name string, id kmeta.UUID) error {
	return vfs.ReplaceFile(fsys, name, fmt.Appendf(nil, "version: 0\ntopic_id: %s", id))
}
