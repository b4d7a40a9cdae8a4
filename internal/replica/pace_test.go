package replica

import (
	"testing"
	"testing/synctest"
	"time"
)

// The leader appends one record every 10 ms.
func TestThePaceTellsALongFetchFromALongQueue(t *testing.T) {
	const tick = 10 * time.Millisecond
	for name, c := range map[string]struct{ fetchEvery, behind Offset }{"long fetches": {70, 70}, "a long queue": {2, 300}} {
		synctest.Test(t, func(t *testing.T) {
			tracker := &isrTracker{followers: []Follower{{InSync: true}}}
			f := &tracker.followers[0]
			for end := Offset(1); end < 2000; end++ {
				tracker.noteEnd(end)
				if time.Sleep(tick); end%c.fetchEvery != 0 {
					continue
				}
				fetch := FollowerFetch{Offset: max(end-c.behind, 0), Time: time.Now()}
				f.noteFetch(fetch, end)
				f.LogEnd = fetch.Offset
				pace, age := f.pace(time.Now()), time.Duration(end-f.LogEnd)*tick
				if pace.Lag < age || pace.Lag > 2*age || pace.Fetch != time.Duration(c.fetchEvery)*tick {
					t.Fatalf("%s: %+v for a record that is %v old", name, pace, age)
				}
			}
			f.noteFetch(FollowerFetch{Offset: 1999, Time: time.Now()}, 1999)
			if last := f.pace(time.Now()); last.Lag != 0 {
				t.Errorf("%s: %+v after it has caught up", name, last)
			}
		})
	}
}

func TestOnlyAWaitForTheLeaderMakesALinkSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var link fetchLink
		check := func(after time.Duration, want FetchState) {
			t.Helper()
			time.Sleep(after)
			if got := link.state(); got != want {
				t.Errorf("the state is %d, want %d", got, want)
			}
		}
		link.expect(3 * time.Second)
		check(3*time.Second, FetchPrompt)
		check(time.Second, FetchSilent)
		link.expect(0) // after a failed request
		check(0, FetchSilent)
		check(time.Second, FetchSilent)
		link.noteBytes()
		check(0, FetchReceiving)
		check(time.Second, FetchSilent)
		link.rest() // it waits for memory or for its disk
		check(time.Minute, FetchPrompt)
		link.noteStored()
		if link.state() != FetchStoring {
			t.Error("a fetcher that stores a long response stands still")
		}
	})
}
