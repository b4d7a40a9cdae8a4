package schemaregistry

import (
	"cmp"
	"maps"
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A position is a place in the log of one leader.
type position struct {
	Topic  kmeta.UUID // zero if the topic does not exist
	Epoch  int32
	Offset int64
}

func (p position) hasTopic() bool { return p.Topic != kmeta.UUID{} }

type idInContext struct {
	context string
	id      int32
}

// A Damage is a record that was skipped, or that contradicts another.
type Damage struct {
	Offset  int64  `json:"offset"`
	Key     string `json:"key"` // only for callers that may read the topic
	Problem string `json:"problem"`
}

// A state is what the records below a position mean. It is safe for concurrent use. Its methods hold the lock only to look something
// up, so that a costly request delays no other. The slices that they return are never written to again.
type state struct {
	mu   lock.RWMutex
	next position

	subjects  map[string][]*version // in the order of their numbers
	byID      map[idInContext][]*version
	byGUID    map[guid][]*version
	configs   map[string]subjectConfig // by the name of a subject or a context
	modes     map[string]string        // likewise
	contexts  map[string]bool
	deletions map[string]bool // the subjects with versions that have a record of a soft deletion

	// lastIDs has the highest id that each context has ever had. keeps I4
	lastIDs map[string]int32
	// unknownIDs is how many ids the damaged batches, or the source of a mirror, may have given, in any context.
	unknownIDs int32
	// damagedVersions has the highest version of a subject whose record is damaged. keeps I6
	damagedVersions map[string]int32
	damaged         []Damage
	// ambiguous has the ids that another registry has given to different texts.
	ambiguous map[idInContext]bool
	// losses does not change once the replay has begun. The first lossesPassed of them are counted in the ids. keeps I6
	losses       []metadata.StoredLoss
	lossesPassed int
	// spellings has the bytes of the keys that differ from those that this package writes. keeps I5
	spellings map[key][]string
}

func newState(start position) *state {
	return &state{
		next: start, subjects: map[string][]*version{}, byID: map[idInContext][]*version{}, byGUID: map[guid][]*version{},
		configs: map[string]subjectConfig{}, modes: map[string]string{}, contexts: map[string]bool{}, lastIDs: map[string]int32{},
		damagedVersions: map[string]int32{}, spellings: map[key][]string{}, deletions: map[string]bool{},
		ambiguous: map[idInContext]bool{},
	}
}

// lookUp reads one of the maps of a state.
func lookUp[K comparable, V any](s *state, m map[K]V, k K) (V, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	v, ok := m[k]
	return v, ok
}

// sortedKeys lists one of the maps of a state.
func sortedKeys[V any](s *state, m map[string]V, wanted func(name string) bool) []string {
	s.mu.RLock()
	names := slices.AppendSeq(make([]string, 0, len(m)), maps.Keys(m))
	s.mu.RUnlock()
	names = slices.DeleteFunc(names, func(name string) bool { return !wanted(name) })
	slices.Sort(names)
	return names
}

func (s *state) position() position {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.next
}

// versions returns the versions of a subject, with or without those that were softly deleted.
func (s *state) versions(subject string, withDeleted bool) []*version {
	all, _ := lookUp(s, s.subjects, subject)
	if withDeleted {
		return all
	}
	return withoutDeleted(all)
}

func withoutDeleted(all []*version) []*version {
	isDeleted := func(v *version) bool { return v.deleted }
	if !slices.ContainsFunc(all, isDeleted) {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), isDeleted)
}

func search(versions []*version, number int32) (int, bool) {
	return slices.BinarySearchFunc(versions, number, func(v *version, number int32) int { return cmp.Compare(v.number, number) })
}

// latest is the number that stands for the last version of a subject that is not deleted.
const latest = -1

// version returns nil if there is none. It may be softly deleted.
func (s *state) version(subject string, number int32) *version {
	all := s.versions(subject, true)
	if number == latest {
		for _, v := range slices.Backward(all) {
			if !v.deleted {
				return v
			}
		}
	} else if i, found := search(all, number); found {
		return all[i]
	}
	return nil
}

// referredTo returns the version that a reference of a subject's schema names, or nil.
func (s *state) referredTo(subject string, ref reference) *version {
	return s.version(referredName(contextOf(subject), ref), ref.Version)
}

// withID returns the versions that have an id. No answer may depend on their order, which compaction changes.
func (s *state) withID(context string, id int32) []*version {
	all, _ := lookUp(s, s.byID, idInContext{context, id})
	return all
}

func (s *state) withGUID(g guid) []*version {
	all, _ := lookUp(s, s.byGUID, g)
	return all
}

// contextNames lists the default context first.
func (s *state) contextNames() []string {
	return append([]string{defaultContext}, sortedKeys(s, s.contexts, func(name string) bool { return name != defaultContext })...)
}

func (s *state) lastID(context string) int32 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return max(s.lastIDs[context], s.unknownIDs)
}

// nextVersion returns the number of a subject's next version. As in Confluent's registry, a permanent deletion frees its number.
func (s *state) nextVersion(subject string) int64 {
	last, _ := lookUp(s, s.damagedVersions, subject)
	if all := s.versions(subject, true); len(all) > 0 {
		last = max(last, all[len(all)-1].number)
	}
	return int64(last) + 1
}

// referrers returns the versions that refer to one of the targets, which are versions of one subject.
func (s *state) referrers(targets []*version, withDeleted bool) (found []*version) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for subject, versions := range s.subjects {
		isTarget := func(r reference) bool {
			_, listed := search(targets, r.Version)
			return listed && referredName(contextOf(subject), r) == targets[0].subject
		}
		for _, v := range versions {
			if (withDeleted || !v.deleted) && slices.ContainsFunc(v.references, isTarget) {
				found = append(found, v)
			}
		}
	}
	slices.SortFunc(found, bySubjectAndNumber)
	return found
}

func bySubjectAndNumber(a, b *version) int {
	return cmp.Or(cmp.Compare(a.subject, b.subject), cmp.Compare(a.number, b.number))
}
