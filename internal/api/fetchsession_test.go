package api

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/replica"
)

func TestSessionEpochs(t *testing.T) {
	for e, want := range map[int32]int32{1: 2, math.MaxInt32 - 1: math.MaxInt32, math.MaxInt32: 1} {
		if got := nextSessionEpoch(e); got != want {
			t.Errorf("after epoch %d comes %d, want %d", e, got, want)
		}
	}
}

func partsOf(n int) []fetchPart {
	parts := make([]fetchPart, n)
	for i := range parts {
		parts[i].key = partitionKey{topic: "t", partition: int32(i)}
	}
	return parts
}

func TestSessionsGiveWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFetchSessions(2)
		a, b := f.add(false, false, partsOf(3)), f.add(false, false, partsOf(5))
		if f.add(false, false, partsOf(9)) != nil {
			t.Error("a young session gave way")
		}
		time.Sleep(sessionEvictAge / 2)
		f.touch(a.id)
		f.touch(b.id)
		time.Sleep(sessionEvictAge/2 + time.Second)
		if f.add(false, false, partsOf(2)) != nil {
			t.Error("a larger session gave way to a smaller one")
		}
		c := f.add(false, false, partsOf(3))
		if c == nil || f.byID[a.id] != nil || f.byID[b.id] == nil {
			t.Fatal("the smaller of two old sessions should have given way")
		}
		f.touch(c.id)
		time.Sleep(sessionEvictAge / 2)
		f.touch(c.id)
		time.Sleep(sessionEvictAge/2 + time.Second)
		if d := f.add(false, false, partsOf(1)); d == nil || f.byID[b.id] != nil {
			t.Error("the session that lay idle should have given way, whatever its size")
		}
		if newFetchSessions(0).add(false, false, partsOf(1)) != nil {
			t.Error("a session without a slot")
		}
	})
}

// TestSessionsFollowTheirRequests compares a session with a list that is kept by the rules alone.
func TestSessionsFollowTheirRequests(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newFetchSessions(10)
		drawParts := func(label string) (parts []fetchPart) {
			for _, n := range rapid.SliceOfNDistinct(rapid.Int32Range(0, 6), 0, 4, rapid.ID[int32]).Draw(t, label) {
				parts = append(parts, fetchPart{key: partitionKey{topic: "t", partition: n}, ask: fetchAsk{offset: rapid.Int64Range(0, 3).Draw(t, "offset")}})
			}
			return parts
		}
		type row struct {
			partition      int32
			offset         int64
			highWatermark  int64
			errored, known bool
		}
		first := &fetchState{parts: drawParts("first")}
		first.parts = append(first.parts, fetchPart{key: partitionKey{topic: "t", partition: 9}})
		if _, incremental, code := f.begin(first); incremental || code != codeNone {
			t.Fatal("a full request is taken for an incremental one")
		}
		id := first.updateSession(f, nil, false)
		var model []row
		for _, p := range first.parts {
			model = append(model, row{partition: p.key.partition, offset: p.ask.offset})
		}
		for epoch := int32(1); epoch < 12; epoch++ {
			s := &fetchState{parts: drawParts("changed")}
			s.head.sessionID, s.head.sessionEpoch = id, epoch
			for _, p := range drawParts("forgotten") {
				s.head.forgotten = append(s.head.forgotten, p.key)
			}
			for _, p := range s.parts {
				if i := slices.IndexFunc(model, func(r row) bool { return r.partition == p.key.partition }); i >= 0 {
					model[i].offset = p.ask.offset
				} else {
					model = append(model, row{partition: p.key.partition, offset: p.ask.offset, highWatermark: -1, known: true})
				}
			}
			for _, key := range s.head.forgotten {
				model = slices.DeleteFunc(model, func(r row) bool { return r.partition == key.partition })
			}
			session, incremental, code := f.begin(s)
			if len(model) == 0 {
				if incremental || f.byID[id] != nil {
					t.Fatal("an empty session goes on")
				}
				return
			}
			if code != codeNone || !incremental || len(s.parts) != len(model) {
				t.Fatalf("epoch %d: code %d, %d partitions, want %d", epoch, code, len(s.parts), len(model))
			}
			var stay, move []row
			var silent []bool
			for i := range s.parts {
				p, m := &s.parts[i], &model[i]
				if p.key.partition != m.partition || p.ask.offset != m.offset {
					t.Fatalf("epoch %d, place %d: partition %d at %d, want %d at %d", epoch, i, p.key.partition, p.ask.offset, m.partition, m.offset)
				}
				r := fetched{HighWatermark: replica.Offset(rapid.Int64Range(0, 1).Draw(t, "high watermark")), LogStart: 0}
				if rapid.Bool().Draw(t, "data") {
					r.Data.Size = 10
				}
				if rapid.IntRange(0, 5).Draw(t, "error") == 0 {
					r = fetchFailed(codeOffsetOutOfRange)
				}
				p.result = r
				must := r.Data.Size > 0 || r.code != codeNone || int64(r.HighWatermark) != m.highWatermark || m.known || m.errored
				silent = append(silent, !must)
				m.highWatermark, m.errored, m.known = int64(r.HighWatermark), r.code != codeNone, false
				if r.Data.Size > 0 {
					move = append(move, *m)
				} else {
					stay = append(stay, *m)
				}
			}
			s.updateSession(f, session, incremental)
			for i := range s.parts {
				if s.parts[i].silent != silent[i] {
					t.Fatalf("epoch %d: partition %d is silent: %v, want %v (%+v)", epoch, s.parts[i].key.partition, s.parts[i].silent, silent[i], s.parts[i].result)
				}
			}
			model = append(stay, move...)
		}
	})
}

func TestSessionErrors(t *testing.T) {
	f := newFetchSessions(10)
	begin := func(id, epoch int32, byIDs bool) int16 {
		s := &fetchState{}
		s.head.sessionID, s.head.sessionEpoch, s.head.byIDs = id, epoch, byIDs
		_, _, code := f.begin(s)
		return code
	}
	s := &fetchState{parts: partsOf(2)}
	id := s.updateSession(f, nil, false)
	for _, q := range []struct {
		what  string
		id    int32
		epoch int32
		byIDs bool
		code  int16
	}{
		{"a jump", id, 2, false, codeInvalidFetchSessionEpoch},
		{"names become ids", id, 1, true, codeFetchSessionTopicIDError},
		{"in order", id, 1, false, codeNone},
		{"again", id, 1, false, codeInvalidFetchSessionEpoch},
		{"unknown", id ^ 1, 1, false, codeFetchSessionIDNotFound},
		{"closing", id, finalSessionEpoch, false, codeNone},
		{"after closing", id, 2, false, codeFetchSessionIDNotFound},
	} {
		if code := begin(q.id, q.epoch, q.byIDs); code != q.code {
			t.Errorf("%s: error %d, want %d", q.what, code, q.code)
		}
	}
}

// All sessions together remember a bounded number of partitions. Who comes too late, or grows too large, fetches without one.
func TestSessionsAreBoundedTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFetchSessions(10)
		f.partitionsMax = 100
		a := f.add(false, false, partsOf(90))
		b := f.add(false, false, partsOf(10))
		if a == nil || b == nil {
			t.Fatal("there was room")
		}
		if f.add(false, false, partsOf(1)) != nil {
			t.Error("a session beyond the bound")
		}
		if f.resize(b, 11) || f.byID[b.id] != nil {
			t.Error("a session grew beyond the bound, and is there")
		}
		if c := f.add(false, false, partsOf(10)); c == nil {
			t.Error("what a session had was not given back")
		} else if !f.resize(c, 4) || !f.resize(c, 10) {
			t.Error("a session cannot change within the bound")
		}
		time.Sleep(sessionEvictAge + time.Second)
		if f.add(false, false, partsOf(11)) == nil || f.total > f.partitionsMax {
			t.Error("an idle session did not give way")
		}
		for id := range f.byID {
			f.remove(id)
			f.remove(id)
		}
		if f.total != 0 {
			t.Errorf("without any session %d partitions are counted", f.total)
		}
	})
}

func TestFollowerSessionDisplacesConsumer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFetchSessions(1)
		consumer := f.add(true, false, make([]fetchPart, 1))
		follower := f.add(true, true, make([]fetchPart, 1))
		if follower == nil || f.touch(consumer.id) != nil {
			t.Fatal("the consumer kept the only slot")
		}
		time.Sleep(2 * sessionEvictAge)
		if f.touch(follower.id); f.add(true, false, make([]fetchPart, 9)) != nil {
			t.Error("a consumer displaced an active follower")
		}
	})
}

func TestOnlyAnErrorMakesASessionRepeatAPartition(t *testing.T) {
	for _, first := range []fetched{{Diverges: true}, {Redirects: true}, {code: codeOffsetOutOfRange}} {
		var p sessionPartition
		listed, repeated := p.recordResponse(&first, false), p.recordResponse(&fetched{}, false)
		if !listed || repeated != (first.code != codeNone) {
			t.Errorf("%+v: listed %v, and repeated %v", first, listed, repeated)
		}
	}
}

func TestAFollowerGetsTheHighWatermarkAgainAfterItsTruncation(t *testing.T) {
	var p sessionPartition
	p.recordResponse(&fetched{HighWatermark: 5, Diverges: true}, true)
	if !p.recordResponse(&fetched{HighWatermark: 5}, true) {
		t.Error("the response after a diverging epoch omits the partition")
	}
}
