package wire

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/golden"
)

// Large bodies: a group's leader may hand out megabytes, but neither a count nor tags make them cost much more than themselves.
func TestDecodeBoundsMemory(t *testing.T) {
	golden.SkipIfShort(t)
	assignments := func(n, size int) *kmsg.SyncGroupRequest {
		m := kmsg.NewPtrSyncGroupRequest()
		m.GroupAssignment = make([]kmsg.SyncGroupRequestGroupAssignment, n)
		for i := range m.GroupAssignment {
			m.GroupAssignment[i].MemberAssignment = make([]byte, size)
		}
		return m
	}
	protocols := func(n, size int) *kmsg.JoinGroupRequest {
		m := kmsg.NewPtrJoinGroupRequest()
		m.Protocols = make([]kmsg.JoinGroupRequestProtocol, n)
		for i := range m.Protocols {
			m.Protocols[i].Metadata = make([]byte, size)
		}
		return m
	}
	tags := func(n int) kmsg.Tags {
		var tags kmsg.Tags
		for i := range n {
			tags.Set(uint32(i), nil)
		}
		return tags
	}
	topics := func(n int) *kmsg.MetadataRequest {
		m := kmsg.NewPtrMetadataRequest()
		m.Topics = make([]kmsg.MetadataRequestTopic, n)
		for i := range m.Topics {
			m.Topics[i].Topic = kmsg.StringPtr(strings.Repeat("x", 100))
		}
		return m
	}
	tagged := assignments(100, 100_000)
	tagged.UnknownTags = tags(entriesMax / tagEntries)
	inner := protocols(100, 100_000)
	inner.Protocols[99].UnknownTags = tags(entriesMax / tagEntries)
	for _, c := range []struct {
		name string
		m    kmsg.Request
		want string // of the error; empty: none
	}{
		{"assignments", assignments(1_000, 15_000), ""},
		{"most assignments", assignments(entriesMax, 1), ""},
		{"too many assignments", assignments(entriesMax+1, 1), "more than"},
		{"large assignments", assignments(17, 1<<20), ""},
		{"protocols", protocols(10, 1<<20), ""},
		{"too many protocols", protocols(2<<20, 0), "more than"},
		{"too many tags", tagged, "more than"},
		{"too many tags within", inner, "more than"},
		{"topics", topics(10_000), ""},
		{"many topics", topics(100_000), ""},
	} {
		for _, v := range []int16{c.m.MaxVersion(), 0}[:golden.Scale(1, 2)] {
			c.m.SetVersion(v)
			if v == 0 && strings.Contains(c.name, "tags") {
				continue
			}
			r := NewRequest(c.m.Key(), v, nil, c.m.AppendTo(nil))
			err := r.Decode(kmsg.RequestForKey(c.m.Key()))
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%s, version %d, %d bytes: %v, want %q", c.name, v, len(r.Body), err, c.want)
			}
			if c.want == "" && len(r.Body) > uncountedMax && c.m.Key() == int16(kmsg.SyncGroup) {
				r.Body = r.Body[:len(r.Body)-1]
				if err := r.Decode(kmsg.RequestForKey(c.m.Key())); !errors.Is(err, errShort) {
					t.Errorf("%s, version %d, a byte less: %v", c.name, v, err)
				}
			}
		}
	}
}

// What is to be refused for its size is not copied before.
func TestKeepCopiesNoRefusedBody(t *testing.T) {
	large := NewRequest(int16(kmsg.JoinGroup), 5, nil, bytes.Repeat([]byte{0x7f}, uncountedMax+1))
	body := &large.Body[0]
	if large.Keep(); &large.Body[0] != body {
		t.Errorf("%d bytes were copied", len(large.Body))
	}
	m := kmsg.NewPtrJoinGroupRequest()
	m.Version = 5
	small := NewRequest(int16(kmsg.JoinGroup), 5, nil, m.AppendTo(nil))
	body = &small.Body[0]
	if small.Keep(); &small.Body[0] == body {
		t.Error("what is kept is a view still")
	}
}

func TestKeepCopiesClientID(t *testing.T) {
	buffer := frame(metadata("t"), 1)[4:]
	var r Request
	if err := r.parseHeader(buffer, func(int16) (int16, bool) { return 9, true }); err != nil {
		t.Fatal(err)
	}
	r.Keep()
	clear(buffer)
	if *r.ClientID != "test" || r.clientID != "test" {
		t.Errorf("client id %q, logged as %q", *r.ClientID, r.clientID)
	}
}

// populate gives every field a value, and every array three elements.
func populate(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				populate(value)
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		populate(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 3, 3))
		for i := range 3 {
			populate(v.Index(i))
		}
	case reflect.String:
		v.SetString("some text")
	default:
		changeFixed(v)
	}
}

// FuzzSchema's seeds check that the derived schema spans exactly a full request, for every API and version.
func FuzzSchema(f *testing.F) {
	for key := range int16(kmsg.MaxKey + 1) {
		m := kmsg.RequestForKey(key)
		if m == nil {
			continue
		}
		populate(reflect.ValueOf(m).Elem())
		for v := range m.MaxVersion() + 1 {
			m.SetVersion(v)
			r := NewRequest(key, v, nil, m.AppendTo(nil)).Reader()
			if schemaOf(key, v).count(&r); r.Err() != nil || len(r.Src) > 0 {
				f.Errorf("%s v%d: %v, %d bytes left", kmsg.NameForKey(key), v, r.Err(), len(r.Src))
			}
		}
		f.Add(key, m.GetVersion(), m.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, key, version int16, body []byte) {
		m := kmsg.RequestForKey(key)
		if m == nil || version < 0 || version > m.MaxVersion() {
			return
		}
		r := NewRequest(key, version, nil, body).Reader()
		if n := schemaOf(key, version).count(&r); r.Err() == nil && n > tagEntries*len(body) {
			t.Errorf("%d entries in %d bytes", n, len(body))
		}
	})
}
