package faults

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fill gives every array of a request one element, and sets acks.
func fill(v reflect.Value) {
	switch {
	case !v.CanSet():
	case v.Kind() == reflect.Int16:
		v.SetInt(1)
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case v.Kind() == reflect.Struct:
		for _, f := range v.Fields() {
			fill(f)
		}
	}
}

func TestEveryAPICanBeRefused(t *testing.T) {
	for key := range int16(kmsg.MaxKey + 1) {
		req := kmsg.RequestForKey(key)
		if req == nil {
			continue
		}
		fill(reflect.ValueOf(req).Elem())
		req.SetVersion(req.MaxVersion())
		if replyOrClose(req, errorResponse(req, kerr.PolicyViolation)).Message() == nil {
			t.Errorf("%s has no error response", kmsg.NameForKey(key))
		}
	}
}
