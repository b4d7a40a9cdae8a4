package schemaregistry

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/record"
)

// A Branch is the topic of one of two clusters, whose registries have both been changed since a failover.
type Branch struct {
	state   *state
	fork    int64
	changed map[key]int64 // since the fork, with the timestamp of the last change
}

// NewBranch returns an empty Branch. Both topics have the same records below the fork.
func NewBranch(fork int64) *Branch {
	return &Branch{state: newState(position{}), fork: fork, changed: map[key]int64{}}
}

// See takes each record of the topic but the transaction markers. Like the registry, it skips one that cannot be read.
func (b *Branch) See(r *record.Record) {
	e := &entry{offset: int64(r.Offset), timestamp: r.Timestamp, rawKey: string(r.Key), value: string(r.Value)}
	e.decode()
	b.state.replayEntry(e, func(Damage) {})
	if e.offset >= b.fork && e.keyErr == nil {
		b.changed[e.key] = e.timestamp
	}
}

// A Merge adds what one Branch has got since the fork to another. It replaces and deletes nothing there, and the latest schema of a subject
// that both have changed stays the latest. Once its records are appended, a second Merge has none.
type Merge struct {
	Records []record.Record
	// Moved has a sentence for each schema that gets another version number. It keeps its id.
	Moved []string
	// LeftOut has one for each deletion, and for each setting that both have changed.
	LeftOut []string
	// Clashes has one for each schema that is left out, because its id stands for another schema.
	Clashes []string

	late, live *Branch
	added      map[string]int64 // by subject, the highest version
	numbers    map[key]int32    // of the late versions, in the live branch
	err        error
}

// NewMerge plans to add late to live.
func NewMerge(late, live *Branch) (*Merge, error) {
	m := &Merge{late: late, live: live, added: map[string]int64{}, numbers: map[key]int32{}}
	var versions []*version
	for _, k := range slices.SortedFunc(maps.Keys(late.changed), compareKeys) {
		switch k.Type {
		case schemaKey:
			if v := late.state.version(k.Subject, k.Version); v != nil {
				versions = append(versions, v)
			} else {
				m.LeftOut = append(m.LeftOut, fmt.Sprintf("the deletion of version %d of subject '%s'", k.Version, k.Subject))
			}
		case deleteSubjectKey, clearSubjectKey:
			m.LeftOut = append(m.LeftOut, fmt.Sprintf("the deletion of subject '%s'", k.Subject))
		case configKey, modeKey:
			m.addSetting(k)
		}
	}
	slices.SortStableFunc(versions, func(a, b *version) int { return cmp.Compare(a.offset, b.offset) }) // a reference names an earlier one
	for _, v := range versions {
		m.addVersion(v)
	}
	for _, subject := range slices.Sorted(maps.Keys(m.added)) {
		if newest := live.state.version(subject, latest); newest != nil && newest.offset >= live.fork {
			m.append(*newest, 1)
		}
	}
	return m, m.err
}

func compareKeys(a, b key) int {
	return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Type, b.Type), cmp.Compare(a.Version, b.Version))
}

// setting returns the value of a subject's config or mode, or nil.
func (b *Branch) setting(k key) any {
	if c, set := b.state.configs[k.Subject]; set && k.Type == configKey {
		return configValue{k.Subject, c}
	}
	if mode, set := b.state.modes[k.Subject]; set && k.Type == modeKey {
		return modeValue{k.Subject, mode}
	}
	return nil
}

func (m *Merge) addSetting(k key) {
	_, bothChanged := m.live.changed[k]
	switch value := m.late.setting(k); {
	case reflect.DeepEqual(value, m.live.setting(k)):
	case bothChanged || k.Type == modeKey: // a mode could refuse the running applications
		m.LeftOut = append(m.LeftOut, fmt.Sprintf("the %s of '%s'", strings.ToLower(k.Type), cmp.Or(k.Subject, "all subjects")))
	default:
		m.write(change{k, value}, m.late.changed[k])
	}
}

func (m *Merge) addVersion(v *version) {
	sameID := m.live.state.withID(contextOf(v.subject), v.id)
	if len(sameID) > 0 && sameID[0].text != v.text {
		m.Clashes = append(m.Clashes, fmt.Sprintf("%s, whose id %d is that of %s", v, v.id, sameID[0]))
		return
	}
	if i := slices.IndexFunc(sameID, func(other *version) bool { return other.subject == v.subject }); i >= 0 {
		m.numbers[v.key()] = sameID[i].number
		if v.deleted && !sameID[i].deleted {
			m.LeftOut = append(m.LeftOut, fmt.Sprintf("the deletion of %s", v))
		}
		return
	}
	added := *v
	added.references = slices.Clone(v.references)
	for i, ref := range added.references {
		if target := m.late.state.referredTo(v.subject, ref); target != nil {
			added.references[i].Version = cmp.Or(m.numbers[target.key()], ref.Version)
		}
	}
	added.deleted = v.deleted || m.live.hasDeleted(v.subject)
	m.numbers[v.key()] = m.append(added, v.number)
	if number := m.numbers[v.key()]; number != v.number {
		m.Moved = append(m.Moved, fmt.Sprintf("%s becomes version %d", v, number))
	}
}

// hasDeleted reports whether the subject has lost its last version since the fork.
func (b *Branch) hasDeleted(subject string) bool {
	for k := range b.changed {
		if k.Subject == subject && (k.Type == schemaKey || k.Type == deleteSubjectKey) {
			return b.state.version(subject, latest) == nil
		}
	}
	return false
}

// append adds a version after all that its subject has, and returns its number, which is at least lowest.
func (m *Merge) append(v version, lowest int32) int32 {
	number := max(int64(lowest), m.live.state.nextVersion(v.subject), m.added[v.subject]+1)
	if number > math.MaxInt32 {
		m.err = fmt.Errorf("subject '%s' has no version number left", v.subject)
	}
	v.number, m.added[v.subject] = int32(number), number
	m.write(v.change(), v.timestamp)
	return v.number
}

func (m *Merge) write(c change, timestamp int64) {
	k, value, err := c.encode()
	m.Records, m.err = append(m.Records, record.Record{Timestamp: timestamp, Key: k, Value: value}), cmp.Or(m.err, err)
}
