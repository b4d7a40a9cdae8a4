package node

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/kafkatest"
)

// TestSessionsOverTheWire opens a session by names and one by ids, and follows both.
func TestSessionsOverTheWire(t *testing.T) {
	n := dataNode(t, "")
	c := dialNode(t, n)
	id := c.topic("t", 3)
	for _, v := range []int16{7, 12, 13, 18} {
		open := kafkatest.Fetch(v, kafkatest.FetchTopic("t", id, 0, 0, 0))
		open.SessionEpoch = 0
		r := c.ask(open).(*kmsg.FetchResponse)
		session := r.SessionID
		if session == 0 || len(r.Topics[0].Partitions) != 3 {
			t.Fatalf("v%d: %+v", v, r)
		}
		next := func(epoch int32) *kmsg.FetchResponse {
			req := kafkatest.Fetch(v)
			req.SessionID, req.SessionEpoch = session, epoch
			return c.ask(req).(*kmsg.FetchResponse)
		}
		said := func(r *kmsg.FetchResponse) (s string) {
			for _, t := range r.Topics {
				for _, p := range t.Partitions {
					s += fmt.Sprintf("%d:%d ", p.Partition, len(p.RecordBatches))
				}
			}
			return s
		}
		had := said(r)
		first := said(next(1))
		batch := pack(t, nil, "x")
		c.ask(kafkatest.Produce(9, "t", id, 1, batch))
		if got := next(2); got.ErrorCode != 0 || said(got) == first || got.SessionID != session {
			t.Errorf("v%d: after a produce %q, before it %q and %q, error %d", v, said(got), first, had, got.ErrorCode)
		}
		if got := next(2).ErrorCode; got != kerr.InvalidFetchSessionEpoch.Code {
			t.Errorf("v%d: epoch 2 again: error %d", v, got)
		}
		if got := next(-1); got.ErrorCode != 0 || got.SessionID != 0 {
			t.Errorf("v%d: closing: %+v", v, got)
		}
		if got := next(3).ErrorCode; got != kerr.FetchSessionIDNotFound.Code {
			t.Errorf("v%d: after closing: error %d", v, got)
		}
	}
}
