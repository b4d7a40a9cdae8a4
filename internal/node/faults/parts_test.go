package faults

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// fillTwice gives every array of a message two elements, which differ in their names and numbers.
func fillTwice(v reflect.Value, index int) {
	switch {
	case !v.CanSet():
	case v.Type() == reflect.TypeFor[kmsg.ConfigResourceType]():
		v.SetInt(int64(kmsg.ConfigResourceTypeTopic))
	case v.Kind() == reflect.Int32:
		v.SetInt(int64(index))
	case v.Kind() == reflect.String:
		v.SetString("ab"[index : index+1])
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillTwice(v.Elem(), index)
	case v.Kind() == reflect.Slice && v.Type() != reflect.TypeFor[[]byte]() && !isRecursive(v.Type().Elem()):
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fillTwice(v.Index(0), 0)
		fillTwice(v.Index(1), 1)
	case v.Kind() == reflect.Struct:
		for _, f := range v.Fields() {
			fillTwice(f, index)
		}
	}
}

func isRecursive(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(slices.Collect(t.Fields()), func(f reflect.StructField) bool {
		return f.Type == reflect.SliceOf(t)
	})
}

// codes counts the error codes that a client would decode.
func codes(t *testing.T, resp kmsg.Response) (count int) {
	decoded := resp.RequestKind().ResponseKind()
	decoded.SetVersion(resp.GetVersion())
	if err := decoded.ReadFrom(resp.AppendTo(nil)); err != nil {
		t.Fatal(err)
	}
	wire.Reply(decoded).ErrorCodes(func(int16) { count++ })
	return count
}

// In each version of a divisible API, the error of one part is one error code, and merging all parts loses none. Other APIs
// only have their parts listed.
func TestEveryDivisibleRequestSplitsAndMerges(t *testing.T) {
	n := namer{metadata.Empty()}
	for api := range kmsg.Key(kmsg.MaxKey + 1) {
		for version := int16(0); api.Request() != nil && version <= api.Request().MaxVersion(); version++ {
			filled, sent := api.Request(), api.Request()
			fillTwice(structOf(filled), 0)
			filled.SetVersion(version)
			sent.SetVersion(version)
			if err := sent.ReadFrom(filled.AppendTo(nil)); err != nil {
				t.Fatal(api.Name(), err)
			}
			parts := n.parts(sent)
			if len(parts) == 0 {
				t.Errorf("%s v%d has no part, so no fault could select it", api.Name(), version)
			}
			// Topic ids have no name in empty metadata, and Metadata's errors are put into the real response.
			distinct := len(parts) > 1 && !slices.Contains(parts[1:], parts[0])
			if !slices.Contains(divisible, api) || api == kmsg.Metadata || !distinct {
				continue
			}
			merged := sent.ResponseKind()
			for i, p := range parts {
				one, _, err := n.only(sent, func(other part) bool { return other == p })
				if err != nil {
					t.Fatal(err)
				}
				failed := errorResponse(one, kerr.PolicyViolation)
				clearOuterErrors(structOf(failed))
				n.merge(structOf(merged), structOf(failed))
				if got := codes(t, merged); got != i+1 {
					t.Fatalf("%s v%d: %d error codes for the parts %v", api.Name(), version, got, parts[:i+1])
				}
			}
			n.prune(structOf(merged), n.with(wholeRequest, structOf(sent)), func(p part) bool { return p != parts[0] })
			if got := codes(t, merged); got != len(parts)-1 {
				t.Errorf("%s v%d: %d of %d error codes are left without %v", api.Name(), version, got, len(parts), parts[0])
			}
		}
	}
}

// The handler's response is pruned too, and has more fields than one that errorResponse makes.
func TestEveryDivisibleResponseCanBePruned(t *testing.T) {
	for _, api := range divisible {
		resp := api.Response()
		fillTwice(structOf(resp), 0)
		left := namer{metadata.Empty()}.prune(structOf(resp), wholeRequest, func(part) bool { return false })
		if left || len(lists(structOf(resp))) > 0 {
			t.Errorf("%s keeps parts", api.Name())
		}
	}
}
