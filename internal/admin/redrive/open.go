package redrive

// OpenOffsets returns the offsets of a partition of the dead-letter topic that a run would still look at, from the progress that is
// committed for it. They ascend, and each pair is the first offset of a stretch and the one after it. The last has no end.
func OpenOffsets(offset int64, metadata string) (bounds []int64, _ error) {
	p, err := parseProgress(offset, metadata)
	for _, s := range p.open {
		bounds = append(bounds, s.from, s.end)
	}
	return bounds, err
}
