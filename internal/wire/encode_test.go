package wire

import (
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestStringLimitOfRequests(t *testing.T) {
	for length, want := range map[int]error{StringBytesMax: nil, StringBytesMax + 1: ErrLongString} {
		name := strings.Repeat("x", length)
		body := AppendNoTags(kbin.AppendCompactBytes(AppendArrayLen(nil, 1, true), []byte(name)), true)
		r := NewRequest(kmsg.DeleteGroups.Int16(), 2, nil, body)
		if err := r.Decode(kmsg.NewPtrDeleteGroupsRequest()); !errors.Is(err, want) {
			t.Errorf("decoding %d bytes with kmsg: %v, want %v", length, err, want)
		}
		byHand := r.Reader()
		byHand.ArrayLen(1)
		if got := byHand.String(); !errors.Is(byHand.Err(), want) || (got == name) != (want == nil) {
			t.Errorf("reading %d bytes: got %d and %v, want %v", length, len(got), byHand.Err(), want)
		}
		m := &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{name}}
		if _, err := Encode(m); !errors.Is(err, want) {
			t.Errorf("encoding %d bytes: %v, want %v", length, err, want)
		}
		if _, err := AppendRequest(nil, kmsg.NewRequestFormatter(), m, 1); !errors.Is(err, want) {
			t.Errorf("framing %d bytes: %v, want %v", length, err, want)
		}
	}
}

func TestEncodeRequestWithoutFields(t *testing.T) {
	if body, err := Encode(&kmsg.ListGroupsRequest{}); err != nil || len(body) != 0 {
		t.Errorf("%d bytes, %v", len(body), err)
	}
}

func TestResponsesShortenLongStrings(t *testing.T) {
	longest, tooLong := strings.Repeat("x", StringBytesMax), "x"+strings.Repeat("é", StringBytesMax)
	checkShortened := func(got string) {
		t.Helper()
		start, marked := strings.CutSuffix(got, "...")
		if !marked || !strings.HasPrefix(tooLong, start) || !utf8.ValidString(got) || len(got) != StringBytesMax-1 {
			t.Errorf("%d bytes that end in %q", len(got), got[max(0, len(got)-10):])
		}
	}
	for _, version := range []int16{1, 7} {
		message := tooLong
		topics := []kmsg.CreateTopicsResponseTopic{{Topic: longest, ErrorCode: 17, ErrorMessage: &message}, {Topic: tooLong}}
		out, err := AppendResponse([]byte("header"), &kmsg.CreateTopicsResponse{Version: version, Topics: topics})
		body, hasHeader := strings.CutPrefix(string(out), "header")
		got := kmsg.CreateTopicsResponse{Version: version}
		if err != nil || !hasHeader || got.ReadFrom([]byte(body)) != nil || len(got.Topics) != 2 {
			t.Fatalf("version %d: %d bytes, %v", version, len(out), err)
		}
		checkShortened(*got.Topics[0].ErrorMessage)
		checkShortened(got.Topics[1].Topic)
		if got.Topics[0].Topic != longest || got.Topics[0].ErrorCode != 17 || got.Topics[1].ErrorMessage != nil {
			t.Errorf("version %d: other fields have changed", version)
		}
		if message != tooLong || topics[0].ErrorMessage != &message || topics[1].Topic != tooLong {
			t.Errorf("version %d: the handler's response has changed", version)
		}
	}
	for _, flexible := range []bool{false, true} {
		r := Reader{Src: AppendString(nil, tooLong, flexible), Flexible: flexible}
		checkShortened(r.String())
	}
}
