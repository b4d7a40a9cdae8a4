package logfile

import (
	"io/fs"
	"strconv"
	"strings"
)

// partitionMarkPrefix and a partition's number name an empty file in its directory. partition.metadata has only the topic id, so
// nothing else shows that two directories of a topic have changed places. Kafka ignores the file.
const partitionMarkPrefix = ".quire-partition-"

// PartitionMark returns the name of that file.
func PartitionMark(partition int32) string { return partitionMarkPrefix + strconv.Itoa(int(partition)) }

// MarkedPartitions returns the partitions whose marks are among the entries of a directory.
func MarkedPartitions(entries []fs.DirEntry) (partitions []int32) {
	for _, e := range entries {
		if digits, isMark := strings.CutPrefix(e.Name(), partitionMarkPrefix); isMark {
			if n, err := strconv.ParseUint(digits, 10, 31); err == nil {
				partitions = append(partitions, int32(n))
			}
		}
	}
	return partitions
}
