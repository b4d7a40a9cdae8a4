package logfile

import (
	"fmt"
	"strconv"
	"strings"
)

// Names in a partition's directory: an offset of 20 digits and a suffix.
const (
	LogSuffix       = ".log"
	IndexSuffix     = ".index"
	TimeIndexSuffix = ".timeindex"
	TxnIndexSuffix  = ".txnindex"
	SnapshotSuffix  = ".snapshot"
	WindowSuffix    = ".window" // Kafka ignores it
	// EarlierWindowSuffix is that of the windows of earlier leader epochs. Quire 0.8.0 ignores it too.
	EarlierWindowSuffix = ".earlier" + WindowSuffix

	DeletedSuffix = ".deleted" // waits to be unlinked
	CleanedSuffix = ".cleaned" // incomplete compaction output
	SwapSuffix    = ".swap"    // complete compaction output that is not in place yet

	LeaderEpochs      = "leader-epoch-checkpoint"
	PartitionMetadata = "partition.metadata"
)

// SegmentSuffixes are the files that a segment may have.
var SegmentSuffixes = [...]string{LogSuffix, IndexSuffix, TimeIndexSuffix, TxnIndexSuffix}

// Name is the name of a file that belongs to an offset.
func Name(offset Offset, suffix string) string { return fmt.Sprintf("%020d%s", offset, suffix) }

// ParseName splits a file name into its offset and its suffix. ok is false unless it begins with 20 digits and a dot.
func ParseName(name string) (offset Offset, suffix string, ok bool) {
	dot := strings.IndexByte(name, '.')
	if dot != 20 {
		return 0, "", false
	}
	n, err := strconv.ParseInt(name[:dot], 10, 64)
	if err != nil || n < 0 {
		return 0, "", false
	}
	return Offset(n), name[dot:], true
}

// TxnChecksums is the file with the checksums of a partition's transaction indexes. Kafka ignores it.
const TxnChecksums = ".quire-txn-checksums"

// OverlappingSuffix is appended to the name of a .log file that is not used, because it begins among the batches of another.
const OverlappingSuffix = ".overlapping"

// HasRecords reports whether a file is a .log file, or one with a further suffix.
func HasRecords(name string) bool {
	return strings.HasSuffix(name, LogSuffix) || strings.Contains(name, LogSuffix+".")
}

// IsUnused reports whether a file has records that a log has deleted or set aside. An erasure removes such files.
func IsUnused(name string) bool {
	return strings.HasSuffix(name, LogSuffix+DeletedSuffix) || strings.HasSuffix(name, LogSuffix+OverlappingSuffix)
}
