package schemaregistry

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
)

// damagedMax bounds the list of damaged records.
const damagedMax = 100

// errGap says that offsets have no records, so that compaction may have removed a tombstone that the state has not seen.
var errGap = errors.New("records were compacted before they were read")

// replay applies batches that continue the state. A last batch that is cut short is left for the next read. It calls report for each
// damaged record that it lists. Unless gapsAllowed is set, it stops with errGap at a missing offset. keeps I5
func (s *state) replay(data []byte, gapsAllowed bool, report func(Damage)) error {
	batches, err := decodeBatches(data)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range batches {
		for _, e := range b.entries {
			if e.offset > s.next.Offset && !gapsAllowed {
				return errGap
			}
			if e.offset >= s.next.Offset {
				s.replayEntry(e, report)
			}
		}
		if b.err != nil {
			s.skipLocked(b.end, b.err.Error(), report)
		}
		if s.next.Offset < b.end && !gapsAllowed {
			return errGap
		}
		s.next.Offset = max(s.next.Offset, b.end)
	}
	return nil
}

func (s *state) replayEntry(e *entry, report func(Damage)) {
	s.passLosses(e.offset, report)
	s.next.Offset = e.offset + 1
	if e.isControl {
		return
	}
	shownKey := e.rawKey[:min(len(e.rawKey), 300)]
	if shownKey != "" {
		s.damaged = slices.DeleteFunc(s.damaged, func(d Damage) bool { return d.Key == shownKey })
	}
	if err := s.apply(e); err != nil {
		s.noteDamage(Damage{e.offset, strings.Clone(shownKey), err.Error()}, report)
	}
}

func (s *state) noteDamage(d Damage, report func(Damage)) {
	if len(s.damaged) < damagedMax {
		s.damaged = append(s.damaged, d)
		report(d)
	}
}

// skipGap passes over offsets that have no records. At the beginning of the log, retention has deleted them, and each may have given
// an id. keeps I6
func (s *state) skipGap(end int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next.Offset == 0 {
		s.reserveIDs(end)
	}
	s.next.Offset = end
}

// skip passes over offsets that cannot be read. Each may have given an id. keeps I6
func (s *state) skip(end int64, problem string, report func(Damage)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.skipLocked(end, problem, report)
}

func (s *state) skipLocked(end int64, problem string, report func(Damage)) {
	s.noteDamage(Damage{Offset: s.next.Offset, Problem: problem}, report)
	count := max(end-s.next.Offset, 0)
	s.reserveIDs(count)
	s.next.Offset += count
}

// reserveIDs leaves out the next ids of every context.
func (s *state) reserveIDs(count int64) {
	raise := func(id int32) int32 { return int32(min(int64(id)+count, math.MaxInt32)) }
	for context, id := range s.lastIDs {
		s.lastIDs[context] = raise(id)
	}
	s.unknownIDs = raise(s.unknownIDs)
}

// apply applies one record. It ignores the types of keys that it does not know, such as those of Confluent's associations.
func (s *state) apply(r *entry) error {
	if r.keyErr != nil {
		if r.value == "" { // a tombstone is how an operator removes a stray record
			return nil
		}
		return r.keyErr
	}
	s.noteSpelling(r)
	if r.lostRace() {
		return s.passLoser(r.version)
	}
	k := r.key
	switch k.Type {
	case clearSubjectKey:
		return decodeValue(r, func(struct{}) { s.clearDeleted(k.Subject) })
	case schemaKey:
		return s.applySchema(k, r)
	case deleteSubjectKey:
		delete(s.deletions, k.Subject)
		return decodeValue(r, func(v deleteSubjectValue) { s.markDeleted(k.Subject, v.Version) })
	case configKey:
		if r.value == "" {
			delete(s.configs, k.Subject)
		}
		return decodeValue(r, func(v configValue) { s.configs[k.Subject] = v.subjectConfig })
	case modeKey:
		if r.value == "" {
			delete(s.modes, k.Subject)
		}
		return decodeValue(r, func(v modeValue) { s.modes[k.Subject] = v.Mode })
	case contextKey:
		if r.value == "" {
			delete(s.contexts, k.Context)
		}
		return decodeValue(r, func(contextValue) { s.contexts[k.Context] = true })
	case noopKey:
		if k.Subject == skippedIDsSubject {
			return decodeValue(r, func(v lastIDValue) { s.unknownIDs = max(s.unknownIDs, v.ID) })
		}
		if strings.HasSuffix(k.Subject, lastIDSubject) {
			return decodeValue(r, func(v lastIDValue) { s.noteID(k.Subject, v.ID) })
		}
	}
	return nil
}

// passLoser skips a record that has lost a race. v is nil unless it is a schema. The winner has usually taken the same id.
// If not, the offsets of the topic may have changed, and the record may have counted. keeps I6
func (s *state) passLoser(v *version) error {
	if v == nil || v.id <= s.lastIDs[contextOf(v.subject)] {
		return nil
	}
	s.noteID(v.subject, v.id)
	return errors.New("the seq in its key is below its offset, so Redpanda has ignored it, unless the topic was copied to other offsets")
}

func (s *state) clearDeleted(scope string) {
	for subject, versions := range s.subjects {
		if subject != scope && (!isContext(scope) || contextOf(subject) != contextOf(scope)) {
			continue
		}
		for _, v := range versions {
			if v.deleted {
				s.index(v, nil)
			}
		}
		store(s.subjects, subject, withoutDeleted(versions))
	}
}

// decodeValue passes the value of a record to use, unless the record is a tombstone.
func decodeValue[T any](r *entry, use func(T)) error {
	if r.value == "" {
		return nil
	}
	var v T
	if json.Unmarshal([]byte(r.value), &v) != nil { // that error quotes the value; keeps I14
		return errors.New("its value cannot be read")
	}
	use(v)
	return nil
}

func (s *state) noteSpelling(r *entry) {
	if r.isOwnSpelled {
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.spellings[r.key]), func(text string) bool { return text == r.rawKey })
	if r.value != "" {
		others = append(others, r.rawKey)
	}
	store(s.spellings, r.key, others)
}

// store sets an entry of a map, or deletes it if the list is empty.
func store[K comparable, V any](m map[K][]V, k K, list []V) {
	if len(list) == 0 {
		delete(m, k)
	} else {
		m[k] = list
	}
}

func (s *state) noteID(subject string, id int32) {
	context := contextOf(subject)
	s.lastIDs[context] = max(s.lastIDs[context], id)
}

func (s *state) applySchema(k key, r *entry) error {
	versions := s.subjects[k.Subject]
	i, exists := search(versions, k.Version)
	if r.value == "" {
		if exists {
			s.index(versions[i], nil)
			store(s.subjects, k.Subject, slices.Delete(slices.Clone(versions), i, i+1))
		}
		return nil
	}
	v, err := r.version, r.versionErr
	if err != nil { // keeps I6
		if last := s.lastIDs[contextOf(k.Subject)]; v.id == 0 && last < math.MaxInt32 {
			v.id = last + 1
		}
		s.noteID(k.Subject, v.id)
		s.damagedVersions[k.Subject] = max(s.damagedVersions[k.Subject], k.Version)
		return err
	}
	if same := s.byGUID[v.guid]; len(same) > 0 && same[0].equal(&v.content) {
		v.content = same[0].content // so that all versions share one text
	}
	s.noteID(v.subject, v.id)
	s.contexts[contextOf(v.subject)] = true
	if id := (idInContext{contextOf(v.subject), v.id}); len(s.byID[id]) > 0 && s.byID[id][0].text != v.text {
		s.ambiguous[id] = true
	}
	switch {
	case exists:
		s.index(versions[i], v)
		s.subjects[k.Subject] = slices.Replace(slices.Clone(versions), i, i+1, v)
	case i == len(versions):
		s.index(nil, v)
		s.subjects[k.Subject] = append(versions, v)
	default:
		s.index(nil, v)
		s.subjects[k.Subject] = slices.Insert(slices.Clone(versions), i, v)
	}
	return nil
}

func (s *state) markDeleted(subject string, upTo int32) {
	versions := slices.Clone(s.subjects[subject])
	for i, v := range versions {
		if v.number <= upTo && !v.deleted {
			marked := *v
			marked.deleted = true
			s.index(v, &marked)
			versions[i] = &marked
		}
	}
	store(s.subjects, subject, versions)
	if len(versions) > 0 {
		s.deletions[strings.Clone(subject)] = true
	}
}

// index replaces a version in byID and byGUID. Either argument may be nil.
func (s *state) index(old, next *version) {
	reindex(s.byID, func(v *version) idInContext { return idInContext{contextOf(v.subject), v.id} }, old, next)
	reindex(s.byGUID, func(v *version) guid { return v.guid }, old, next)
}

func reindex[K comparable](index map[K][]*version, keyOf func(*version) K, old, next *version) {
	if old != nil {
		list := slices.Clone(index[keyOf(old)])
		i := slices.Index(list, old)
		if next != nil && keyOf(next) == keyOf(old) {
			list[i] = next
			index[keyOf(old)] = list
			return
		}
		store(index, keyOf(old), slices.Delete(list, i, i+1))
	}
	if next != nil {
		index[keyOf(next)] = append(index[keyOf(next)], next)
	}
}
