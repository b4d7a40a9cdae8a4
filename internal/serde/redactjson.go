package serde

import (
	"fmt"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// A jsonType is the Protobuf message or map that a JSON object stands for. It is the zero value for any other JSON.
type jsonType struct {
	message protoreflect.MessageDescriptor
	types   *protoregistry.Types
}

// unpacked returns the type of an Any's content, whose fields are members of the Any's own object.
func (t jsonType) unpacked(object gjson.Result) jsonType {
	if t.message == nil || t.message.FullName() != wellKnownPrefix+"Any" {
		return t
	}
	kind, err := t.types.FindMessageByURL(object.Get(gjson.Escape("@type")).Str)
	if err != nil { // the content is then written without names
		return jsonType{}
	}
	return jsonType{kind.Descriptor(), t.types}
}

func (t jsonType) hasFields() bool {
	return t.message != nil && !t.message.IsMapEntry() && !hasSpecialJSON(t.message)
}

// field returns the one that a member stands for, or nil.
func (t jsonType) field(name string) protoreflect.FieldDescriptor {
	if !t.hasFields() {
		return nil
	}
	return t.message.Fields().ByTextName(name)
}

// inner returns the type of a member.
func (t jsonType) inner(name string) jsonType {
	f := t.field(name)
	if t.message != nil && t.message.IsMapEntry() {
		f = t.message.Fields().ByName("value")
	}
	if f == nil {
		return jsonType{}
	}
	return jsonType{f.Message(), t.types}
}

func (x *Redaction) editJSON(text []byte, t jsonType) (_ []byte, err error) {
	x.surveyNames(func() []byte { return text })
	for _, e := range x.edits {
		if text, err = x.appendEdited(make([]byte, 0, len(text)), gjson.ParseBytes(text), t, trail{edit: e}, 0); err != nil {
			return nil, err
		}
	}
	return text, nil
}

// appendEdited appends v with an edit applied at the rest of its path. Everything else keeps its text, so no number is rounded.
func (x *Redaction) appendEdited(dst []byte, v gjson.Result, t jsonType, at trail, arrays int) (_ []byte, err error) {
	switch {
	case v.IsArray() && arrays == surveyDepthMax:
		return nil, fmt.Errorf("%w: its arrays nest too deeply", ErrUnreadable)
	case v.IsArray():
		dst = append(dst, '[')
		for _, item := range v.ForEach {
			if dst, err = x.appendEdited(appendComma(dst), item, t, at, arrays+1); err != nil {
				return nil, err
			}
		}
		return append(dst, ']'), nil
	case !v.IsObject():
		return append(dst, v.Raw...), at.checkScalar(v.Str)
	}
	dst, t = append(dst, '{'), t.unpacked(v)
	object := jsonObject{value: v, typ: t}
	for name, member := range v.ForEach { // a name may be repeated
		next, isOnPath := x.followMember(at, &object, name.Str)
		isField := false
		if isOnPath && next.isAtEnd() {
			if isField, err = x.reach(next); err != nil {
				return nil, err
			}
		}
		if isField && at.drops {
			continue
		}
		dst = append(append(appendComma(dst), name.Raw...), ':')
		switch {
		case isField:
			dst = append(dst, at.replacement(member.Type == gjson.String)...)
		case !isOnPath || next.isAtEnd():
			dst = append(dst, member.Raw...)
		default:
			if dst, err = x.appendEdited(dst, member, t.inner(name.Str), next, arrays); err != nil {
				return nil, err
			}
		}
	}
	return append(dst, '}'), nil
}

// A jsonObject is one that an edit goes through.
type jsonObject struct {
	value   gjson.Result
	typ     jsonType
	members map[string]gjson.Result // nil until hasMember needs it
}

// followMember reports whether a member of an object is on a trail. A flattened object has names such as a.b for several steps.
func (x *Redaction) followMember(at trail, o *jsonObject, name string) (_ trail, isOnPath bool) {
	rest, names := at.rest(), []string{name}
	if f := o.typ.field(name); f != nil && x.renames.callsProtobuf(f, rest[0]) {
		return at.follow(rest[0]), true
	}
	if strings.Contains(name, ".") && !strings.EqualFold(name, rest[0]) {
		names = strings.Split(name, ".")
	}
	wanted := rest[:min(len(names), len(rest))]
	if !slices.EqualFunc(names, wanted, strings.EqualFold) {
		return at, false
	}
	if !slices.Equal(names, wanted) && x.hasMember(o, strings.Join(wanted, ".")) {
		return at, false
	}
	return at.follow(names...), true
}

// hasMember also counts a field of a message that is not set.
func (x *Redaction) hasMember(o *jsonObject, name string) bool {
	for i := 0; o.typ.hasFields() && i < o.typ.message.Fields().Len(); i++ {
		if x.renames.callsProtobuf(o.typ.message.Fields().Get(i), name) {
			return true
		}
	}
	if o.members == nil {
		o.members = o.value.Map()
	}
	return o.members[name].Exists()
}
