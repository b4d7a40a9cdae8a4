package wire

import (
	"bytes"
	"reflect"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A schema is the layout of a request, or of a part of one, at one version. It is enough to skip over the encoded form.
type schema struct {
	kind   schemaKind
	size   int      // of a fixed-size value
	fields []schema // of a struct; an array or a nullable struct has one, its element
}

type schemaKind int8

const (
	fixedSize schemaKind = iota
	stringValue
	bytesValue
	arrayValue
	structValue
	nullableStruct
)

// tagEntries is what a tagged field counts for, besides its bytes: kmsg may allocate a map for it.
const tagEntries = 4

// count skips one value and returns the number of entries that kmsg would allocate for it.
func (s schema) count(r *Reader) (entries int) {
	switch s.kind {
	case fixedSize:
		r.Bytes(s.size)
	case stringValue:
		r.NullableString()
	case bytesValue:
		r.NullableBytes()
	case arrayValue:
		entries = r.ArrayLen(1)
		for n := entries; n > 0 && r.err == nil; n-- {
			entries += s.fields[0].count(r)
		}
	case nullableStruct:
		if r.Int8() != -1 {
			entries = s.fields[0].count(r)
		}
	case structValue:
		for _, f := range s.fields {
			entries += f.count(r)
		}
		r.Tags(func(_ uint32, value []byte) { entries += tagEntries + len(value) })
	}
	return entries
}

// schemas has the layouts that were needed so far, by API key and version. Private APIs have higher keys.
var schemas [128][32]atomic.Pointer[schema]

// cachedSchema is schemaOf. The layout of a request that kmsg does not know is empty.
func cachedSchema(key, version int16) schema {
	if uint(key) >= uint(len(schemas)) || uint(version) >= uint(len(schemas[key])) {
		return schema{}
	}
	cached := &schemas[key][version]
	if cached.Load() == nil {
		cached.Store(new(schemaOf(key, version)))
	}
	return *cached.Load()
}

// schemaOf derives a request's layout from kmsg's encoder. kmsg does not export which fields a version has, and a table kept
// by hand would go out of date. So each field is changed in turn, and the change of the encoding shows how it is written.
func schemaOf(key, version int16) schema {
	m := kmsg.RequestForKey(key)
	if m == nil {
		return schema{}
	}
	m.SetVersion(version)
	s, _ := probe(m, reflect.ValueOf(m).Elem())
	return s
}

// probe finds the layout of v, which is part of m. It returns false if v is absent at m's version or is a tagged field.
func probe(m kmsg.Request, v reflect.Value) (schema, bool) {
	saved := reflect.New(v.Type()).Elem()
	saved.Set(v)
	defer v.Set(saved)
	before := m.AppendTo(nil)
	growth := func() int { return len(m.AppendTo(nil)) - len(before) }
	switch v.Kind() {
	case reflect.Struct:
		s := schema{kind: structValue}
		for field, value := range v.Fields() {
			if field.Name == "UnknownTags" || field.Name == "Version" && v.Addr().Interface() == any(m) {
				continue
			}
			if f, ok := probe(m, value); ok {
				s.fields = append(s.fields, f)
			}
		}
		return s, len(s.fields) > 0
	case reflect.String:
		v.SetString(v.String() + "x")
		return schema{kind: stringValue}, growth() == 1
	case reflect.Pointer:
		v.Set(newDefault(v.Type().Elem()))
		if v.Elem().Kind() == reflect.String {
			v.Elem().SetString("x")
			return schema{kind: stringValue}, growth() == 1
		}
		element, ok := probe(m, v.Elem())
		return schema{kind: nullableStruct, fields: []schema{element}}, ok
	case reflect.Slice:
		v.Set(reflect.Append(v, newDefault(v.Type().Elem()).Elem()))
		one := growth()
		v.Set(reflect.Append(v, v.Index(0)))
		inline := one > 0 && growth() == 2*one
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return schema{kind: bytesValue}, inline
		}
		element, _ := probe(m, v.Index(0))
		return schema{kind: arrayValue, fields: []schema{element}}, inline
	}
	changeFixed(v)
	return schema{size: int(v.Type().Size())}, growth() == 0 && !bytes.Equal(before, m.AppendTo(nil))
}

// newDefault returns a pointer to a value with the protocol's defaults, in which no tagged field is encoded.
func newDefault(t reflect.Type) reflect.Value {
	p := reflect.New(t)
	if d, ok := p.Interface().(interface{ Default() }); ok {
		d.Default()
	}
	return p
}

// changeFixed gives a number, a boolean or a UUID another value.
func changeFixed(v reflect.Value) {
	switch {
	case v.CanInt():
		v.SetInt(v.Int() ^ 1)
	case v.CanUint():
		v.SetUint(v.Uint() ^ 1)
	case v.CanFloat():
		v.SetFloat(v.Float() + 1)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	default:
		changeFixed(v.Index(0))
	}
}
