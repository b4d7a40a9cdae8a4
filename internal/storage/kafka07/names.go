package kafka07

import (
	"cmp"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
)

const (
	fileSuffix = ".kafka"
	// fileDigits is the width of the offset in new files' names, as in Kafka 0.7's design document. Names of any width
	// are read.
	fileDigits   = 11
	topicNameMax = 249
	lockName     = ".lock"
)

// fileName returns the name of the file whose first entry has the offset base.
func fileName(base Offset) string { return fmt.Sprintf("%0*d%s", fileDigits, base, fileSuffix) }

// parseFileName returns the base offset in a segment file's name. ok is false for any other name.
func parseFileName(name string) (base Offset, ok bool) {
	digits, found := strings.CutSuffix(name, fileSuffix)
	if !found || !allDigits(digits) {
		return 0, false
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	return Offset(n), err == nil
}

func allDigits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// DirName returns the name of a partition's directory, in the form of Kafka 0.7's design document: TOPIC_PARTITION.
func DirName(tp TopicPartition) string { return tp.String() }

// ParseDirName parses the name of a partition's directory: TOPIC_PARTITION, or TOPIC-PARTITION as Kafka 0.7 wrote it.
// ok is false for any other name.
func ParseDirName(name string) (tp TopicPartition, ok bool) {
	topic := strings.TrimRight(name, "0123456789")
	digits := name[len(topic):]
	if topic == "" || digits == "" {
		return TopicPartition{}, false
	}
	switch topic[len(topic)-1] {
	case '_', '-':
	default:
		return TopicPartition{}, false
	}
	topic = topic[:len(topic)-1]
	n, err := strconv.ParseInt(digits, 10, 32)
	// Leading zeros are refused, because t_01 would be a second directory for t_1.
	if err != nil || strconv.FormatInt(n, 10) != digits || !legalTopic(topic) {
		return TopicPartition{}, false
	}
	return TopicPartition{topic, int32(n)}, true
}

// legalTopic refuses names that are too long or would escape the log directory. Kafka 0.7 accepted all other names.
func legalTopic(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= topicNameMax && !strings.ContainsAny(name, "/\\\x00")
}

// A fileInfo describes a segment file in a directory listing.
type fileInfo struct {
	name string
	base Offset
	size int64
}

func (f fileInfo) end() Offset { return f.base + Offset(f.size) }

// listFiles lists the segment files in a partition's directory, sorted by base offset. It ignores other entries.
func listFiles(fsys vfs.FS, dir string) ([]fileInfo, error) {
	list, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := make([]fileInfo, 0, len(list))
	for _, d := range list {
		base, ok := parseFileName(d.Name())
		if !ok || d.IsDir() {
			continue
		}
		size, err := sizeOf(fsys, dir, d)
		if err != nil {
			return nil, err
		}
		if size+int64(base) < 0 {
			return nil, &DirError{dir, fmt.Errorf("%s has %d bytes, which end beyond the last offset",
				d.Name(), size)}
		}
		files = append(files, fileInfo{d.Name(), base, size})
	}
	slices.SortFunc(files, func(a, b fileInfo) int {
		return cmp.Or(cmp.Compare(a.base, b.base), strings.Compare(a.name, b.name))
	})
	for i := 1; i < len(files); i++ {
		if files[i].base == files[i-1].base {
			return nil, &DirError{dir, fmt.Errorf("%s and %s have the same offset: move one of them away",
				files[i-1].name, files[i].name)}
		}
	}
	return files, nil
}

// sizeOf returns the size of a file, and follows a symbolic link.
func sizeOf(fsys vfs.FS, dir string, d fs.DirEntry) (int64, error) {
	if d.Type()&fs.ModeSymlink != 0 {
		info, err := fsys.Stat(dir + "/" + d.Name())
		if err != nil {
			return 0, err
		}
		return info.Size(), nil
	}
	info, err := d.Info()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
