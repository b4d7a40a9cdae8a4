package partitioner

// A Fit counts how well each of All explains where the records of a topic are. The zero value is ready.
type Fit struct {
	// Keys counts the records that have a key.
	Keys   int
	misses map[*Partitioner]int
}

// Add takes a record that is in one of n partitions.
func (f *Fit) Add(key []byte, partition, n int) {
	if key == nil {
		return
	}
	if f.Keys++; f.misses == nil {
		f.misses = map[*Partitioner]int{}
	}
	for _, p := range All {
		if p.Hashes(key) && p.Partition(key, n) != partition {
			f.misses[p]++
		}
	}
}

// Misses counts the records that a partitioner would have put elsewhere.
func (f *Fit) Misses(p *Partitioner) int { return f.misses[p] }

// Fitting lists the partitioners without a miss, in the order of All.
func (f *Fit) Fitting() (fitting []*Partitioner) {
	for _, p := range All {
		if f.misses[p] == 0 {
			fitting = append(fitting, p)
		}
	}
	return fitting
}

// Likeliest returns the partitioner with the fewest misses if that explains most records, and otherwise Murmur2.
func (f *Fit) Likeliest() *Partitioner {
	best := Murmur2
	for _, p := range All {
		if f.misses[p] < f.misses[best] && 4*f.misses[p] <= f.Keys {
			best = p
		}
	}
	return best
}

// Names lists the names of All.
func Names() (names []string) {
	for _, p := range All {
		names = append(names, p.Name)
	}
	return names
}
