package readings

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

var first = map[Partition]bool{{}: true}

func connect(t *testing.T, table *Table, id uint64, client string) (_ *Conn, disconnect func()) {
	ctx, cancel := context.WithCancel(t.Context())
	return table.Conn(ctx, id, func() Client { return Client{ID: client} }), func() {
		cancel()
		synctest.Wait()
	}
}

func TestOnlyGoingBackIsARepeat(t *testing.T) {
	r := newReading(0, 0)
	for i, step := range []struct {
		offset  int64
		served  bool
		from    int64
		repeats int
	}{
		{0, false, 0, 0}, {0, true, 0, 0}, {9, false, 0, 0}, {9, false, 0, 0}, // it waits at the end
		{5, true, 5, 1}, {9, false, 5, 1}, {5, true, 5, 2}, {5, true, 5, 3}, {6, true, 5, 3}, {6, true, 6, 1},
	} {
		if r.fetch(step.offset, step.served, 0); r.from != step.from || r.repeats != step.repeats {
			t.Fatalf("step %d: %+v", i, r)
		}
	}
}

func TestARestartAtTheSameOffsetIsARepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(10)
		for i, life := range []struct {
			client  string
			after   time.Duration
			repeats int
		}{{"thread-1", 0, 0}, {"thread-2", time.Minute, 1}, {"other", 0, 0}, {"thread-1", time.Minute, 2}, {"thread-1", time.Hour, 0}} {
			time.Sleep(life.after)
			c, disconnect := connect(t, table, uint64(i), life.client)
			c.Note(Fetch{Offset: 5, Served: true}, time.Now())
			if found, _ := table.Of(first, 10); found[Partition{}][0].Repeats != life.repeats {
				t.Errorf("life %d: %+v", i, found)
			}
			disconnect()
		}
	})
}

// A client that drops its connection to seek can fetch on the next one before the broker notices.
func TestARestartMayOvertakeTheEndOfItsPredecessor(t *testing.T) {
	for _, tc := range []struct {
		overlap  time.Duration
		restarts bool // once more before anybody asks
		repeats  int
	}{{0, false, 1}, {time.Second, false, 1}, {time.Second, true, 2}, {time.Minute, false, 0}, {time.Minute, true, 1}} {
		synctest.Test(t, func(t *testing.T) {
			table := NewTable(10)
			live := func(id uint64) (disconnect func()) {
				time.Sleep(time.Minute)
				c, disconnect := connect(t, table, id, "app")
				c.Note(Fetch{Offset: 5, Served: true}, time.Now())
				return disconnect
			}
			endFirst, endSecond := live(1), live(2)
			time.Sleep(tc.overlap)
			endFirst()
			if tc.restarts {
				endSecond()
				live(3)
			}
			if found, _ := table.Of(first, 10); found[Partition{}][0].Repeats != tc.repeats {
				t.Errorf("%+v: %+v", tc, found)
			}
		})
	}
}

func TestAThrottledConsumerCountsAsFetching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable(10)
		c, _ := connect(t, table, 1, "app")
		c.Note(Fetch{Throttle: 5 * time.Minute}, time.Now())
		time.Sleep(6 * time.Minute)
		if found, _ := table.Of(first, 10); found[Partition{}][0].FetchedAgo != time.Minute {
			t.Errorf("%+v", found)
		}
	})
}

func TestAFullTableSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const capacity = 4
		table := NewTable(capacity)
		for id := range uint64(10) {
			c, disconnect := connect(t, table, id, "app")
			for n := range int32(capacity + 1) {
				if _, complete := table.Of(first, 100); !complete {
					t.Fatalf("connection %d: incomplete with %d readings", id, n)
				}
				c.Note(Fetch{Partition: Partition{Number: n}, Offset: int64(id)}, time.Now())
			}
			if _, complete := table.Of(first, 100); complete || len(c.readings) > capacity || len(table.closed) > capacity {
				t.Fatalf("complete is %v with %d open and %d closed readings", complete, len(c.readings), len(table.closed))
			}
			disconnect()
		}
	})
}

func TestAFetchOfAKnownPartitionAllocatesNothing(t *testing.T) {
	table, identify := NewTable(10), func() Client { return Client{} }
	if n := testing.AllocsPerRun(10, func() { table.Conn(t.Context(), 1000, identify).Note(Fetch{}, time.Now()) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}
