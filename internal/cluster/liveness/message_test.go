package liveness

import (
	"reflect"
	"testing"

	"github.com/quire-log/quire/internal/cluster/fitness"
)

// Whatever decodes is encoded to bytes that decode alike.
func FuzzMessages(f *testing.F) {
	f.Add(ping{broker: 1, reports: []report{{2, refused}}, disk: DiskSlow}.encode())
	f.Add(ping{broker: 1}.encode()[:20])
	f.Add(ping{condition: condition{Report: fitness.Report{WrongClock: true, Unreached: []int32{2}, Awaited: []int32{3}}}}.encode())
	f.Add(ping{condition: condition{Report: fitness.Report{Followers: []fitness.Follower{{ID: 2}}, Work: fitness.Reading{At: 1}}}}.encode())
	f.Add(pong{fenced: true, suspects: []int32{3}}.encode())
	f.Fuzz(func(t *testing.T, body []byte) {
		if p, err := decodePing(body); err == nil {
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
