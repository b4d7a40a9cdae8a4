package findings

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/replica/stray"
)

// Strays reports the partition directories that are not replicas, and that a broker does not remove by itself.
func Strays(broker int32, all []stray.Directory) []Finding {
	var first stray.Directory
	var count, bytes int64
	for _, d := range all {
		if !d.Kept || d.Tail { // a tail goes by itself, and its loss is a finding
			continue
		}
		if count == 0 {
			first = d
		}
		count++
		bytes += d.Bytes
	}
	if count == 0 {
		return nil
	}
	text := fmt.Sprintf("broker %d keeps %s in the stray directory %s", broker, units.FormatSize(bytes), first.Path)
	if count > 1 {
		text += fmt.Sprintf(" and %d more", count-1)
	}
	return []Finding{{
		Kind: StrayDirectories, Subject: "directory", Node: &broker, Text: text + ": " + first.Reason,
		Fix: "if the records are not needed, run quire erase strays; it lists the directories, and asks. " +
			"If one is the only copy of a partition, stop its broker and run quire repair with --put-back",
	}}
}
