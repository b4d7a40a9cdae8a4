package index

// A Probe is an index entry that a search compared with its target.
type Probe struct {
	Key   int64 `json:"key"`   // offset, or timestamp in a time index
	Value int64 `json:"value"` // file position, or offset in a time index
	Above bool  `json:"above"` // the key is above the target
}

// A Trace is the course of one binary search.
type Trace struct {
	Target  int64   `json:"target"`
	Entries int64   `json:"entries"`
	Probes  []Probe `json:"probes"`
	Result  int64   `json:"result"` // the value of the last entry not above the target, or the start of the segment
}

// TraceLookup is Lookup with its comparisons.
func (x *Set) TraceLookup(offset Offset) (Trace, error) {
	return x.offsets.trace(int64(offset), entry{key: int64(x.base)})
}

// TraceLookupTime is LookupTime with its comparisons.
func (x *Set) TraceLookupTime(ms int64) (Trace, error) {
	return x.times.trace(ms, entry{value: int64(x.base)})
}

// trace searches an index whose entries are relative to origin.
func (x *indexFile) trace(target int64, origin entry) (Trace, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	t := Trace{Target: target, Entries: int64(x.count()), Probes: []Probe{}}
	_, last, _, err := x.search(func(e entry) bool {
		p := Probe{origin.key + e.key, origin.value + e.value, origin.key+e.key > target}
		t.Probes = append(t.Probes, p)
		return p.Above
	})
	t.Result = origin.value + last.value
	return t, err
}
