package clients

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/quiretest"
)

// TestFetchV11OfAnErasedLog checks what KafkaJS and librdkafka need of a response.
func TestFetchV11OfAnErasedLog(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	node := quiretest.Start(t, quiretest.WithTopic("t", 1))
	write := func(key string, opts ...kgo.Opt) *kgo.Client {
		cl, err := kgo.NewClient(append(opts, kgo.SeedBrokers(node.Addr()))...)
		storagetest.Must(t, err)
		t.Cleanup(cl.Close)
		if len(opts) > 0 {
			storagetest.Must(t, cl.BeginTransaction())
		}
		storagetest.Must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(key)}).FirstErr())
		return cl
	}
	fetch := func(offset int64, wait time.Duration) kmsg.FetchResponseTopicPartition {
		req := kafkatest.Fetch(11, kafkatest.FetchTopic("t", [16]byte{}, offset))
		req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = 1, 1, int32(wait.Milliseconds())
		resp, err := atVersion(t.Context(), node.Addr(), req)
		storagetest.Must(t, err)
		return resp.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	}
	first, second := write("x", kgo.TransactionalID("first")), write("a", kgo.TransactionalID("second"))
	storagetest.Must(t, first.EndTransaction(t.Context(), kgo.TryAbort))
	fetch(0, time.Minute) // it returns once the marker is written
	storagetest.Must(t, second.EndTransaction(t.Context(), kgo.TryAbort))
	fetch(1, time.Minute)
	write("x")
	write("x")
	eraseKeyX(t, node.Addr(), "t")

	var firsts []int64
	for _, a := range fetch(0, 0).AbortedTransactions {
		firsts = append(firsts, a.FirstOffset)
	}
	if want := []int64{1, 2}; !slices.Equal(firsts, want) { // the second's record, and the first's marker
		t.Errorf("the aborted transactions begin at %v, want %v", firsts, want)
	}

	const wait = 50 * time.Millisecond
	began := time.Now()
	var last kmsg.RecordBatch
	storagetest.Must(t, last.ReadFrom(fetch(4, wait).RecordBatches))
	if took := time.Since(began); last.FirstOffset != 5 || last.NumRecords != 0 || took < wait {
		t.Errorf("after %v, the end of the log is a batch at %d with %d records", took, last.FirstOffset, last.NumRecords)
	}
}
