package metalog

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
)

// Voters is the voter set and the kraft.version that the control records give. It is immutable.
type Voters struct {
	KRaftVersion int16
	Members      []kmeta.QuorumVoter // empty while the voters are in the configuration (kraft.version 0)
	// Since is the end offset of the batch or snapshot that set these voters. It is 0 for the voters that formatting wrote.
	Since Offset
}

// Voters returns the latest voters in the log, whether they are committed or not.
func (l *Log) Voters() *Voters {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.votersAt(l.end)
}

func (l *Log) votersAt(end Offset) *Voters {
	for _, v := range slices.Backward(l.voters) {
		if v.Since <= end {
			return v
		}
	}
	return l.voters[0]
}

// After returns the voters once b is appended: v itself, unless b changes them.
func (v *Voters) After(b record.Batch) (*Voters, error) {
	if !b.IsControl() {
		return v, nil
	}
	var r record.Reader
	if err := r.Reset(b, BatchBytesMax); err != nil {
		return nil, err
	}
	for r.Next() {
		typ, err := record.ParseControlKey(r.Record().Key)
		if err != nil {
			return nil, err
		}
		if typ != record.ControlKRaftVersion && typ != record.ControlKRaftVoters {
			continue
		}
		control, _, err := kmeta.ReadControl(int16(typ), bytes.Clone(r.Record().Value))
		if err != nil {
			return nil, err
		}
		v = &Voters{KRaftVersion: v.KRaftVersion, Members: v.Members, Since: b.LastOffset() + 1}
		switch c := control.(type) {
		case *kmeta.KRaftVersion:
			v.KRaftVersion = c.KRaftVersion
		case *kmeta.KRaftVoters:
			v.Members = c.Voters
		}
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	return v, v.check()
}

func (v *Voters) check() error {
	seen := map[int32]bool{}
	for _, m := range v.Members {
		if m.VoterID < 0 || seen[m.VoterID] {
			return fmt.Errorf("the voters record has a negative or repeated id, %d", m.VoterID)
		}
		seen[m.VoterID] = true
	}
	return nil
}
