package lostrecords

import (
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

// logOf makes a batch of each word: KEY=VALUE, that with the prefix "txn:" or "idem:", commit or abort. A gap is nil.
// Each leading + raises the producer's epoch.
func logOf(t *testing.T, epoch record.Epoch, words string) (log []record.Batch) {
	for offset, word := range strings.Fields(words) {
		if word == "gap" {
			log = append(log, nil)
			continue
		}
		producerEpoch := int16(strings.Count(word, "+"))
		word = word[producerEpoch:]
		b := record.NewBuilder()
		if kind, rest, hasProducer := strings.Cut(word, ":"); hasProducer {
			word, b.ProducerID, b.ProducerEpoch, b.BaseSequence = rest, 7, producerEpoch, int32(rest[len(rest)-1])
			if kind == "txn" {
				b.Attributes = record.AttrTransactional
			}
		}
		key, value, isData := strings.Cut(word, "=")
		b.Add(record.Record{Key: []byte(key), Value: []byte(value)})
		batch, err := b.Batch(nil)
		must.Succeed(t, err)
		if !isData {
			batch = record.AppendEndTxnMarker(nil, 7, producerEpoch, word == "commit", 0, 0)
		}
		record.Batch(batch).SetBaseOffset(record.Offset(offset))
		record.Batch(batch).SetLeaderEpoch(epoch)
		log = append(log, batch)
	}
	return log
}

// restore appends to live, and returns the values that it has written. Two replicas have the copy.
func restore(t *testing.T, o Options, wholeTail bool, lost []record.Batch, live *[]record.Batch) (values string) {
	s := New(o)
	for range 2 {
		for _, b := range lost {
			if b == nil {
				s.AddGap()
			} else {
				must.Succeed(t, s.AddCopy(b))
			}
		}
		s.EndCopy(wholeTail)
	}
	for _, b := range *live {
		must.Succeed(t, s.AddLive(b))
	}
	counts := s.Decide()
	out := record.NewBuilder()
	out.ProducerID, out.BaseSequence = s.Producer()
	out.ProducerEpoch, out.LeaderEpoch = 0, 2
	write := func(r *record.Record) error {
		out.BaseOffset, values = record.Offset(len(*live)), values+string(r.Value)
		out.Add(*r)
		*live = append(*live, must.Get(out.Batch(nil)))
		out.BaseSequence++
		return nil
	}
	for _, b := range append(lost, lost...) {
		if b != nil {
			must.Succeed(t, s.Take(b, write))
		}
	}
	if counts[Restored] != int64(len(values)) {
		t.Errorf("%q is counted as %v", values, counts)
	}
	return values
}

func TestSelection(t *testing.T) {
	for name, c := range map[string]struct {
		lost, live, want string
		o                Options
		backup           bool
		shared           int // batches of the copy that the partition has too
	}{
		"all records":                 {lost: "a=1 a=2", live: "a=3", want: "12"},
		"only those of the loss":      {lost: "a=1 a=2 a=3", want: "2", o: Options{From: 1, To: 2}},
		"not deleted ones":            {lost: "a=1 a=2", want: "2", o: Options{LogStart: 1}},
		"not those that were retried": {lost: "idem:a=1 idem:a=2", live: "idem:a=2", want: "1"},
		"only committed ones":         {lost: "txn:a=1 abort txn:a=2 commit txn:a=3", want: "2"},
		"a commit at the new leader":  {lost: "txn:a=1", live: "+commit", want: "1"},
		"an inferred commit":          {lost: "txn:a=1", live: "commit", want: "1", o: Options{Uncertain: Infer}},
		"an open one, by choice":      {lost: "txn:a=1 abort txn:a=2", want: "2", o: Options{Uncertain: Restore}},
		"a commit after the abort of a hanging transaction": {
			lost: "txn:a=1 +commit +txn:a=2", shared: 1, live: "+abort ++commit", want: "12", o: Options{From: 1, Lookback: 1},
		},
		"an abort at the new leader":   {lost: "txn:a=1", live: "abort commit"},
		"a later transaction's commit": {lost: "txn:a=1", live: "txn:a=2 commit"},
		"a commit long after a backup": {lost: "txn:a=1", live: "commit", backup: true},
		"a transaction whose commit was lost": {
			lost: "txn:a=1 b=2 txn:a=3 commit", shared: 2, live: "abort", want: "13", o: Options{From: 2, Lookback: 2},
		},
		"no transaction that wrote only before the loss, by any choice": {
			lost: "txn:a=1 b=2", shared: 1, live: "abort", want: "2", o: Options{From: 1, Lookback: 1, Uncertain: Restore},
		},
		"all of one that reaches into the loss, by choice": {
			lost: "txn:a=1 txn:a=2", shared: 1, live: "abort", want: "12", o: Options{From: 1, Lookback: 1, Uncertain: Restore},
		},
		"not while it is open":         {lost: "txn:a=1 txn:a=2 commit b=3", shared: 1, want: "3", o: Options{From: 1, Lookback: 1}},
		"its rest, if it is committed": {lost: "txn:a=1 txn:a=2 commit", shared: 1, live: "commit", want: "2"},
		"not across damage":            {lost: "txn:a=1 gap txn:a=2 commit txn:a=3 commit", want: "3"},
		"not replaced ones":            {lost: "a=1 b=2 b=3", live: "a=", want: "23", o: Options{Compacted: true}},
		"replaced within the backup":   {lost: "a=1 b=2 a=", want: "2", o: Options{To: 2, Compacted: true}},
		"an abort replaces nothing":    {lost: "a=1 b=2", live: "txn:a=3 abort txn:b=4", want: "1", o: Options{Compacted: true}},
	} {
		if c.o.Before = 2; c.o.To == 0 {
			c.o.To = 100
		}
		lost, live := logOf(t, 1, c.lost), logOf(t, 2, c.live)
		live = slices.Concat(lost[:c.shared], live)
		if got := restore(t, c.o, !c.backup, lost, &live); got != c.want {
			t.Errorf("%s: wrote %q, want %q", name, got, c.want)
		}
		if again := restore(t, c.o, !c.backup, lost, &live); again != "" {
			t.Errorf("%s: wrote %q again", name, again)
		}
		if c.want != "" {
			live = live[:len(live)-1]
			if rest := restore(t, c.o, !c.backup, lost, &live); rest != c.want[len(c.want)-1:] {
				t.Errorf("%s: wrote %q after an interruption", name, rest)
			}
		}
	}
}

func TestWhatIsUncertainIsCountedAsSuch(t *testing.T) {
	for _, c := range []struct {
		lost, live string
		choice     Choice
		want       Disposition
	}{
		{"txn:a=1", "", Infer, Undecided},
		{"txn:a=1", "", Skip, Skipped},
		{"txn:a=1", "commit", "", LikelyCommitted},
		{"txn:a=1", "+abort", "", LikelyAborted},
		{"txn:a=1", "+abort", Infer, Skipped},
		{"a=1", "txn:a=2", Skip, Unfinished},
		{"a=1", "txn:a=2 commit", "", Replaced},
	} {
		s := New(Options{To: 100, Before: 2, Compacted: true, Uncertain: c.choice})
		must.Succeed(t, s.AddCopy(logOf(t, 1, c.lost)[0]))
		s.EndCopy(true)
		for _, b := range logOf(t, 2, c.live) {
			must.Succeed(t, s.AddLive(b))
		}
		if counts := s.Decide(); counts[c.want] != 1 {
			t.Errorf("%+v is counted as %v", c, counts)
		}
	}
}

func TestOnlyATransactionThatMayBeOpenAwaitsItsMarker(t *testing.T) {
	awaited := map[string]bool{"": true, "txn:a=2": true, "abort": false, "+abort": false, "++abort": false, "+txn:a=2": false}
	for live, want := range awaited {
		s := New(Options{To: 100, Before: 2})
		must.Succeed(t, s.AddCopy(logOf(t, 1, "txn:a=1")[0]))
		s.EndCopy(true)
		for _, b := range logOf(t, 2, live) {
			must.Succeed(t, s.AddLive(b))
		}
		if counts := s.Decide(); s.AwaitsMarker() != want {
			t.Errorf("after %q, the counts are %v, and a marker is awaited: %t", live, counts, !want)
		}
	}
}
