package jsonschema

import (
	"crypto/sha256"
	"slices"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A digest stands for a JSON value, so that comparing two takes one step whatever their size. The order of members does not count.
type digest [sha256.Size]byte

// digests remembers the digests of arrays and objects, so that nested ones are read only once.
type digests map[*orderedjson.Value]digest

func (known digests) of(v *orderedjson.Value) digest {
	if v.Kind() != orderedjson.Array && v.Kind() != orderedjson.Object {
		return sha256.Sum256(v.Append(nil))
	}
	if d, ok := known[v]; ok {
		return d
	}
	content := []byte{byte(v.Kind())}
	for _, item := range v.Items() {
		d := known.of(item)
		content = append(content, d[:]...)
	}
	for _, name := range slices.Sorted(slices.Values(v.Names())) {
		d := known.of(v.Get(name))
		content = append(orderedjson.AppendString(content, name), d[:]...)
	}
	known[v] = sha256.Sum256(content)
	return known[v]
}

func digestOf(s string) digest { return sha256.Sum256([]byte(s)) }

func joined(a, b digest) digest { return sha256.Sum256(append(a[:], b[:]...)) }

// extend joins a digest with those keywords of a subschema that imply a kind. The empty kind selects the annotations, such as title.
func (known digests) extend(d digest, at location, implied kind) digest {
	for _, name := range slices.Sorted(slices.Values(at.json.Names())) {
		isIgnored := name == "type" || name == "$ref" || (name == "format" && at.draft == draft2020)
		if !isIgnored && keywordsByDraft[at.draft][name].implies == implied {
			d = joined(joined(d, digestOf(name)), known.of(at.json.Get(name)))
		}
	}
	return d
}
