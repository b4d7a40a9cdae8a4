package logfile

import (
	"fmt"
	"io/fs"
	"strings"
)

const partitionMarkPrefix = ".quire-partition-"

// A PartitionMark is the name of a file in a partition's directory. partition.metadata has only the topic id, so nothing else
// shows that two directories of a topic have changed places. The file holds the topic id, or nothing if 0.6.0 created it. Kafka ignores it.
type PartitionMark struct {
	Partition int32
	// ActiveCRC is that of the first batch of the segment at ActiveBase, the last one that was written to. It is 0 if unknown.
	ActiveBase Offset
	ActiveCRC  uint32
}

// CRCOf returns that of the first batch of a segment, or 0 if the mark does not name it.
func (m PartitionMark) CRCOf(base Offset) uint32 {
	if base != m.ActiveBase {
		return 0
	}
	return m.ActiveCRC
}

// Name returns the file's name.
func (m PartitionMark) Name() string {
	return fmt.Sprintf("%s%d-%d-%d", partitionMarkPrefix, m.Partition, m.ActiveBase, m.ActiveCRC)
}

// PartitionMarks returns the marks among the entries of a directory.
func PartitionMarks(entries []fs.DirEntry) (marks []PartitionMark) {
	for _, e := range entries {
		fields, isMark := strings.CutPrefix(e.Name(), partitionMarkPrefix)
		if !isMark {
			continue
		}
		var m PartitionMark
		_, err := fmt.Sscanf(fields, "%d-%d-%d", &m.Partition, &m.ActiveBase, &m.ActiveCRC)
		if err == nil && m.Partition >= 0 && m.Name() == e.Name() {
			marks = append(marks, m)
		}
	}
	return marks
}
