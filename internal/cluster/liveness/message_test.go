package liveness

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/testing/must"
)

var fullPing = ping{broker: 1, disk: DiskSlow, clockMs: 9, condition: condition{published: 8, settled: 7, Report: fitness.Report{
	DiskHangs: true, AwaitsDisk: true, SoleRecords: true, Work: fitness.Reading{At: 1, Total: fitness.Work{1, 2, 3, 4, 5, 6}},
	Links: map[int32]fitness.Link{
		2: {State: fitness.Silent},
		3: {State: fitness.Unreached, Awaited: true},
		4: {State: fitness.Storing},
		5: {State: fitness.Receiving},
		6: {Lag: 4 * time.Second, Wait: 3 * time.Second, Fetch: 2 * time.Second, RoundTrip: time.Second},
	},
}}}

// pingOf080 is what the encoder of 0.8.0 makes of the same report.
const pingOf080 = "" +
	"000000010000000000000000000000000000000000010000000000000009000001000000030100000006020000000100000003020000000400000005" +
	"000000000000000801010000000600000fa000000bb8000007d0000003e8000000000000000100000000000000010000000000000002000000000000" +
	"00030000000000000004000000000000000500000000000000060100000005010000000201"

func TestPingsAreThoseOfThePreviousRelease(t *testing.T) {
	old := must.Get(hex.DecodeString(pingOf080))
	if sent := fullPing.encode(); !bytes.HasPrefix(sent, old) {
		t.Errorf("the ping is %x", sent)
	}
	want := fullPing
	want.condition.settled = cannotSettle
	if got, err := decodePing(old); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
}

// Whatever decodes is encoded to bytes that decode alike.
func FuzzMessages(f *testing.F) {
	f.Add(ping{broker: 1, reports: []report{{2, refused}}, disk: DiskSlow}.encode())
	f.Add(ping{broker: 1}.encode()[:20])
	f.Add(fullPing.encode())
	f.Add(pong{fenced: true, suspects: []int32{3}}.encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, err := decodePing(body); err == nil && len(p.condition.Links) < suspectsMax { // the lists of more can be cut
			if again, err := decodePing(p.encode()); err != nil || !reflect.DeepEqual(again, p) {
				t.Errorf("%+v became %+v, %v", p, again, err)
			}
		}
		if p, err := decodePong(body); err == nil {
			if again, err := decodePong(p.encode()); err != nil || !reflect.DeepEqual(again, p) || len(p.suspects) > suspectsMax {
				t.Errorf("%+v became %+v, %v", p, again, err)
			}
		}
	})
}
