package mirror_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The source acts like one of 0.7.0 whose session always serves another partition first.
func TestABatchOfWhichTheSessionSendsOnlyAFragmentIsCopied(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		var fragments atomic.Int32
		p.from.setHook(func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			resp, err := send()
			if fetch, ok := req.(*kmsg.FetchRequest); !ok || err != nil || fetch.SessionEpoch < 0 {
				return resp, err
			}
			time.Sleep(20 * time.Millisecond)
			for _, topic := range resp.(*kmsg.FetchResponse).Topics {
				if r := &topic.Partitions[0]; len(r.RecordBatches) > 0 {
					r.RecordBatches = r.RecordBatches[:30]
					fragments.Add(1)
				}
			}
			return resp, nil
		})
		for _, record := range []string{"a=1", "a=2"} {
			settle()
			p.from.write(record)
		}
		settle()
		p.wantEqual()
		same(t, "the fragments", fragments.Load(), int32(2))
	})
}
