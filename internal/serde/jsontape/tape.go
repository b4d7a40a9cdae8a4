package jsontape

import (
	"bytes"
	"iter"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A Value is the place of a value's first token. A member's name is a string, and its value follows it.
type Value int32

// Root is the whole text.
const Root Value = 0

type token struct {
	kind      uint8 // an orderedjson.Kind
	isEscaped bool  // start and end refer to Tape.unescaped
	isHidden  bool  // a later member has this name
	start     int32 // of a string's content, or of another value's text
	end       int32
	next      Value // after this value and its parts
	count     int32 // of the items or the visible members
	hidden    int32 // members
}

// A Tape is a parsed text. Its zero value is ready for Parse.
type Tape struct {
	text      []byte
	tokens    []token
	unescaped []byte
	hashes    []uint64 // of the names of one object
}

// MemoryBytes estimates what Parse allocates for a text, with the slices that it outgrows. keeps I4
func MemoryBytes(text []byte) int64 {
	const bytesPerToken, copiesOfText = 96, 2
	tokens := 1
	for _, before := range []byte(",:[{") {
		tokens += bytes.Count(text, []byte{before})
	}
	return int64(tokens)*bytesPerToken + int64(len(text))*copiesOfText
}

// Forget drops the reference to the text.
func (t *Tape) Forget() { t.text = nil }

// Kind returns the type of a value.
func (t *Tape) Kind(v Value) orderedjson.Kind { return orderedjson.Kind(t.tokens[v].kind) }

// Text returns the content of a string, or else the value as it is written. The caller must not change it.
func (t *Tape) Text(v Value) []byte {
	k := &t.tokens[v]
	if k.isEscaped {
		return t.unescaped[k.start:k.end]
	}
	return t.text[k.start:k.end]
}

// Len counts the items of an array, or the members of an object.
func (t *Tape) Len(v Value) int { return int(t.tokens[v].count) }

// Contains reports whether inner is outer, or a part of it.
func (t *Tape) Contains(outer, inner Value) bool {
	return outer <= inner && inner < t.tokens[outer].next
}

// Parts iterates over the items of an array, or the values of an object's members, with their positions.
func (t *Tape) Parts(v Value) iter.Seq2[int, Value] {
	return func(yield func(int, Value) bool) {
		nameTokens := Value(0)
		if t.Kind(v) == orderedjson.Object {
			nameTokens = 1
		}
		for i, at := 0, v+1; at < t.tokens[v].next; at = t.tokens[at+nameTokens].next {
			if t.tokens[at].isHidden { // keeps I2
				continue
			}
			if !yield(i, at+nameTokens) {
				return
			}
			i++
		}
	}
}

// HiddenMembers counts the members that Parts steps over.
func (t *Tape) HiddenMembers(v Value) int { return int(t.tokens[v].hidden) }

// NameOf returns the name of the member whose value is v.
func NameOf(v Value) Value { return v - 1 }
