package client

import (
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	FetchBudgetBytes = 24 << 20 // of decoded records per fetch response, exceeded by one batch at most
	firstFetchBytes  = 1 << 20
	recordOverhead   = 256      // memory of a kgo.Record besides its key and value
	dataResponseMin  = 64 << 10 // a smaller response is taken to have no fragment
)

// ErrOverBudget follows the records of a partition whose next batch is left for the next fetch. It is no failure.
// It must not be a retriable error of Kafka's, because franz-go may drop the records before such an error.
var ErrOverBudget = errors.New("the batch is left for the next fetch")

// A fetchBudget bounds a consumer's memory, since franz-go decodes a whole fetch response at once. It stops decompressing when a
// response has used the budget, and sizes the next fetch by the expansion it saw, so that little is fetched twice.
type fetchBudget struct {
	kgo.Decompressor
	cl          *kgo.Client
	least, most int32 // as configured
	limits      fetchLimits

	fetched, decoded atomic.Int64 // bytes since the last response arrived
	refused          atomic.Bool  // a batch, since franz-go last asked for a backoff
	hadData          atomic.Bool  // the last response was not one of errors alone
}

// FetchBudgetOptions returns the options that give one client a fetchBudget.
func FetchBudgetOptions() []kgo.Opt { return new(fetchBudget).options() }

func (b *fetchBudget) options() []kgo.Opt {
	b.Decompressor = kgo.DefaultDecompressor()
	b.limits.fragments = map[TopicPartition]int{}
	return []kgo.Opt{kgo.WithDecompressor(b), kgo.WithHooks(b), kgo.RetryBackoffFn(b.backoff)}
}

// backoff is franz-go's pause after a failure of any kind. It takes each batch that it could not decode for one, and then asks at once.
// So there is no pause after a refused batch, and the pauses begin shorter after a response that may have had a fragment.
func (b *fetchBudget) backoff(failures int) time.Duration {
	const longest, doublingsMax = 5 * time.Second, 10
	first := 250 * time.Millisecond // as franz-go's own
	if b.refused.Swap(false) {
		return 0
	} else if b.hadData.Load() {
		first = 8 * time.Millisecond // a raised limit reaches the broker only after a fetch without the paused partition
	}
	pause := first << min(max(failures-1, 0), doublingsMax)
	return min(pause*4/5+rand.N(pause*2/5), longest)
}

func (b *fetchBudget) OnNewClient(cl *kgo.Client) {
	b.cl = cl
	b.least, b.most = cl.OptValue(kgo.FetchMinBytes).(int32), cl.OptValue(kgo.FetchMaxBytes).(int32)
	b.limits.partition = cl.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	b.resize(firstFetchBytes)
}

func (b *fetchBudget) resize(bytes int64) {
	b.cl.UpdateFetchMaxBytes(b.limits.resize(int32(min(max(bytes, int64(b.least), 1), int64(b.most)))))
}

func (b *fetchBudget) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Fetch {
		b.fetched.Store(0)
		b.decoded.Store(0)
		b.hadData.Store(bytes >= dataResponseMin)
	}
}

func (b *fetchBudget) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.limits.noteBatch(m.CompressedBytes)
	if m.NumRecords > 0 {
		fetched := b.fetched.Add(int64(m.CompressedBytes))
		decoded := b.decoded.Add(int64(m.UncompressedBytes) + int64(m.NumRecords)*recordOverhead)
		b.resize(FetchBudgetBytes / 2 * fetched / decoded)
	}
}

func (b *fetchBudget) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if b.decoded.Load() >= FetchBudgetBytes {
		b.refused.Store(true)
		return nil, ErrOverBudget
	}
	return b.Decompressor.Decompress(src, codec)
}
