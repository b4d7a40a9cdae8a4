package findings

import (
	"cmp"
	"fmt"
	"slices"
)

// A Finding is something that is wrong, with its cause and its fix.
type Finding struct {
	Problem   bool   `json:"problem"` // false: a warning
	Subject   string `json:"subject"`
	Text      string `json:"text"`
	Fix       string `json:"fix,omitempty"`
	Kind      Kind   `json:"kind"`
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"` // the first that is affected
	Group     string `json:"group,omitempty"`
	Node      *int32 `json:"node,omitempty"`
	Directory string `json:"directory,omitempty"`
	// Clients are those whose trouble it is.
	Clients []Client `json:"clients,omitempty"`
	// StopsWrites means that the node takes no writes in Directory, or to Partition, although its replicas may still count as in sync.
	StopsWrites bool `json:"stopsWrites,omitempty"`
	// StopsMetadata means that the node cannot store metadata. If it is a voter, the quorum cannot rely on it.
	StopsMetadata bool `json:"stopsMetadata,omitempty"`
	// Omitted counts further findings of its kind that a broker has left out.
	Omitted int `json:"omitted,omitempty"`
	// NoLeader lets the asking node merge what all nodes report while the quorum has no leader. Only the answer to a local query has it.
	NoLeader NoLeader `json:"noLeader,omitempty"`
}

// NoLeader marks a finding about a quorum without a leader. A higher value means that the finding has more detail.
type NoLeader int8

const (
	NoLeaderOnly NoLeader = iota + 1
	NoLeaderWithSilentVoters
)

// New returns a finding about the cluster, whose subject is its kind.
func New(problem bool, kind Kind, text, fix string) Finding {
	return Finding{Problem: problem, Subject: string(kind), Kind: kind, Text: text, Fix: fix}
}

// NotChecked returns the Pending finding for things that could not be checked.
func NotChecked(things, cause string) Finding {
	return New(false, Pending, things+" were not checked: "+cause, "")
}

// OnNode returns a copy of the finding with its Node set.
func (f Finding) OnNode(id int32) Finding {
	f.Node = &id
	return f
}

// perKindMax bounds the findings of one kind that a broker reports.
const perKindMax = 100

// Merge sorts findings, and joins those that differ only by partition. It keeps at most perKindMax of each kind. keeps I3
func Merge(all []Finding) (merged []Finding) {
	order := func(a, b Finding) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Group, b.Group))
	}
	slices.SortStableFunc(all, order)
	for len(all) > 0 {
		f := all[0]
		n := 1 // the number of findings that f represents
		for f.Topic != "" && n < len(all) && order(f, all[n]) == 0 {
			f.Problem = f.Problem || all[n].Problem
			n++
		}
		if n > 1 {
			f.Text += fmt.Sprintf(" (%d partitions are affected)", n)
		}
		merged = append(merged, f)
		all = all[n:]
	}
	return bounded(merged)
}

// bounded keeps perKindMax of each kind of sorted findings. The last of a kind counts the rest.
func bounded(sorted []Finding) (merged []Finding) {
	count := map[Kind]int{}
	for _, f := range sorted {
		if count[f.Kind]++; count[f.Kind] <= perKindMax {
			merged = append(merged, f)
		} else {
			last := &merged[len(merged)-1]
			last.Omitted += 1 + f.Omitted
			last.Problem = last.Problem || f.Problem
		}
	}
	for i, f := range merged {
		if f.Omitted > 0 {
			merged[i].Text += fmt.Sprintf(" (%d more findings of this kind are not shown)", f.Omitted)
		}
	}
	return merged
}
