package txn

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/testing/golden"
)

// open begins a transaction at an epoch.
func (b *bench) open(timeoutMs int32, epoch int16) Producer {
	r := b.init(Init{"x", timeoutMs, noProducer, noEpoch})
	n := b.s.ids["x"].transit
	n.epoch = epoch
	b.do(b.s.write(b.now, "x", n, noEpoch, nil))
	p := Producer{"x", r.ProducerID, epoch}
	b.add(p, []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{0}}}, V2)
	return p
}

func TestTwoPhaseCommitNeverTimesOut(t *testing.T) {
	b := newBench(t)
	b.config.MaxTimeout = noTimeout * time.Millisecond
	b.start()
	b.open(noTimeout, 0)
	b.pass(1000 * 24 * time.Hour)
	if got := b.s.Describe("x").State; got != Ongoing {
		t.Errorf("state %s, want Ongoing", got)
	}
}

func TestProducerResumesAfterTimeout(t *testing.T) {
	for _, c := range []struct {
		version, epoch, code int16
		want                 grant
	}{
		{V2, 7, 0, grant{0, 8}},
		{V2, exhausted, 0, grant{1, 0}},
		{V1, 7, codeProducerFenced, grant{-1, -1}},
	} {
		b := newBench(t)
		b.version = c.version
		p := b.open(1000, c.epoch)
		b.pass(time.Minute)
		b.written()
		if r := b.end(End{p, false, c.version}); r.Code != c.code || (grant{r.ProducerID, r.ProducerEpoch}) != c.want {
			t.Errorf("%+v: EndTxn returned %+v", c, r)
		}
		if r := b.init(Init{"x", 1000, p.ID, p.Epoch}); r.Code != c.code || (grant{r.ProducerID, r.ProducerEpoch}) != c.want {
			t.Errorf("%+v: InitProducerId returned %+v", c, r)
		}
	}
}

func TestTimeoutsIgnoreTheWallClock(t *testing.T) {
	for _, step := range []time.Duration{30 * 24 * time.Hour, -30 * 24 * time.Hour} {
		for _, reloaded := range []bool{false, true} {
			b := newBench(t)
			b.now = time.Now()
			b.start()
			p := b.open(60_000, 0)
			b.init(Init{"idle", 1000, noProducer, noEpoch})
			if reloaded {
				b.start()
			}
			b.now = golden.StepWallClock(t, b.now, step)
			b.add(p, []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{1}}}, V2)
			b.pass(50 * time.Second)
			early := b.s.Describe("x").State
			b.pass(2 * time.Hour)
			if late := b.s.Describe("x").State; early != Ongoing || late != PrepareAbort || b.s.Len() != 2 {
				t.Errorf("after a step of %v: %s, then %s, with %d ids", step, early, late, b.s.Len())
			}
		}
	}
}
