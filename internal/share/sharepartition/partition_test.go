package sharepartition

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

var testConfig = Config{LockDuration: time.Minute, DeliveryLimit: 5, MaxInFlight: 100}

func acquire(p *Partition, d Demand, batches ...LogBatch) []Range {
	return p.Acquire(time.Time{}, d, &memoryLog{batches: batches, room: -1})
}

func TestAcquireModes(t *testing.T) {
	const far = 1 << 40 // a gap costs no memory and does not count as in flight
	for want, d := range map[string]Demand{
		"[80]":    {MaxRecords: 50, BatchSize: 500},
		"[50]":    {MaxRecords: 50, Strict: true},
		"[80 40]": {MaxRecords: 500, BatchSize: 50},
		"[100]":   {MaxRecords: 500, Strict: true},
		"[]":      {},
	} {
		var batches []LogBatch
		for i := range int64(5) {
			batches = append(batches, LogBatch{First: far + 40*i, Last: far + 40*i + 39})
		}
		var got []int64
		for _, r := range acquire(New(testConfig, 0, nil), d, batches...) {
			got = append(got, r.Len())
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%+v: ranges of %v records, want %s", d, got, want)
		}
	}
}

func TestOnlyThePoisonRecordReachesTheLimit(t *testing.T) {
	const poison = 13
	p := New(testConfig, 0, nil)
	var lost []Range
	p.OnDeliveryLimit = func(r Range, _ string) { lost = append(lost, r) }
	for p.start < 64 {
		for _, r := range acquire(p, Demand{Member: "a", MaxRecords: 500}, LogBatch{Last: 63}) {
			if r.First <= poison && poison <= r.Last {
				p.ReleaseMember(time.Time{}, "a")
			} else if _, err := p.Acknowledge(time.Time{}, "a", []Ack{{r.First, r.Last, []int8{Accept}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !slices.Equal(lost, []Range{{poison, poison, 5}}) {
		t.Errorf("given up: %v", lost)
	}
}

// The sizes are those that Kafka delivers.
func TestFailingRecordsComeInHalvesOfTheirLot(t *testing.T) {
	p := New(Config{LockDuration: time.Minute, DeliveryLimit: 7, MaxInFlight: 100}, 0, nil)
	var got []int64
	for p.start < 8 {
		for _, r := range acquire(p, Demand{Member: "a", MaxRecords: 500, BatchSize: 500}, LogBatch{Last: 2}, LogBatch{First: 3, Last: 7}) {
			got = append(got, r.Len())
		}
		p.ReleaseMember(time.Time{}, "a")
	}
	want := []int64{8, 8, 8, 8, 4, 2, 1, 1, 2, 1, 1, 4, 2, 1, 1, 2, 1, 1}
	if !slices.Equal(got, want) || len(p.lots) > 0 {
		t.Errorf("ranges of %v records, want %v; the lots %v are left", got, want, p.lots)
	}
}

func TestALotIsRedeliveredWhole(t *testing.T) {
	p := New(testConfig, 0, nil)
	log := []LogBatch{{Last: 2}, {First: 3, Last: 7}, {First: 8, Last: 9}}
	acquire(p, Demand{Member: "a", MaxRecords: 500, BatchSize: 5}, log...)
	p.ReleaseMember(time.Time{}, "a")
	if got := acquire(p, Demand{Member: "a", MaxRecords: 1, BatchSize: 1}, log...); !slices.Equal(got, []Range{{0, 7, 2}}) {
		t.Errorf("acquired %v", got)
	}
}

func TestBadAcknowledgementsChangeNothing(t *testing.T) {
	accept := []int8{Accept}
	for name, c := range map[string]struct {
		second Ack
		want   error
	}{
		"reversed":            {Ack{7, 6, accept}, kerr.InvalidRequest},
		"overlapping":         {Ack{3, 6, accept}, kerr.InvalidRequest},
		"overlapping by one":  {Ack{4, 6, accept}, kerr.InvalidRecordState},
		"no type":             {Ack{5, 6, nil}, kerr.InvalidRequest},
		"too few types":       {Ack{5, 7, []int8{1, 1}}, kerr.InvalidRequest},
		"unknown type":        {Ack{5, 6, []int8{5}}, kerr.InvalidRequest},
		"renewal is disabled": {Ack{5, 6, []int8{Renew}}, kerr.InvalidRecordState},
		"foreign":             {Ack{9, 10, accept}, kerr.InvalidRecordState},
		"past the end":        {Ack{5, math.MaxInt64, accept}, kerr.InvalidRequest},
	} {
		p := New(testConfig, 0, nil)
		for _, member := range []string{"a", "b"} {
			acquire(p, Demand{Member: member, MaxRecords: 10, Strict: true}, LogBatch{Last: 63})
		}
		acks := []Ack{{0, 4, accept}, c.second}
		err := Validate(acks, true)
		if err == nil {
			_, err = p.Acknowledge(time.Time{}, "a", acks)
		}
		if locked, _ := p.Locks(); !errors.Is(err, c.want) || locked != 20 {
			t.Errorf("%s: %v, and %d records are locked", name, err, locked)
		}
	}
}

func TestTheBackoffDoublesUpToItsLimitWhileOtherRecordsFlow(t *testing.T) {
	c := testConfig
	c.Backoff, c.BackoffMax = 10*time.Second, 30*time.Second
	p, began := New(c, 0, nil), time.Unix(1e9, 0)
	var deliveredAt []int64
	var log []LogBatch
	for second := range int64(200) {
		now := began.Add(time.Duration(second) * time.Second)
		log = append(log, LogBatch{First: second, Last: second})
		p.Expire(now)
		var got []Range
		for range 2 { // a suspect record is delivered without others
			got = append(got, p.Acquire(now, Demand{Member: "a", MaxRecords: 500}, &memoryLog{batches: log, room: -1})...)
		}
		if len(got) == 0 || got[len(got)-1].Last != second {
			t.Fatalf("second %d: the new record is not in %v", second, got)
		}
		for _, r := range got {
			outcome := Accept
			if r.First == 0 {
				outcome, deliveredAt = Release, append(deliveredAt, second)
			}
			if _, err := p.Acknowledge(now, "a", []Ack{{r.First, r.Last, []int8{outcome}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if want := []int64{0, 10, 30, 60, 90}; !slices.Equal(deliveredAt, want) || p.start != 200 {
		t.Errorf("delivered after %v seconds, want %v; the start offset is %d", deliveredAt, want, p.start)
	}
}
