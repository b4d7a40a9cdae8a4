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
	recordOverhead   = 256 // memory of a kgo.Record besides its key and value
)

// ErrOverBudget follows the records of a partition whose next batch is left for the next fetch. It is no failure.
// It must not be a retriable error of Kafka's, because franz-go may drop the records before such an error.
var ErrOverBudget = errors.New("the batch is left for the next fetch")

// A fetchBudget bounds a consumer's memory, since franz-go decodes a whole fetch response at once. It stops decompressing when a
// response has used the budget, and sizes the next fetch by the expansion it saw, so that little is fetched twice.
type fetchBudget struct {
	kgo.Decompressor
	cl *kgo.Client

	least, most, partitionMost int32 // as configured

	fetched, decoded atomic.Int64 // bytes since the last response arrived
	refused          atomic.Bool  // a batch, since franz-go last asked for a backoff
}

// FetchBudgetOptions returns the options that give one client a fetchBudget.
func FetchBudgetOptions() []kgo.Opt {
	b := &fetchBudget{Decompressor: kgo.DefaultDecompressor()}
	return []kgo.Opt{kgo.WithDecompressor(b), kgo.WithHooks(b), kgo.RetryBackoffFn(b.backoff)}
}

// backoff is franz-go's pause after a failure of any kind. It takes each batch that it could not decode for one, and then asks at once.
// So there is no pause after a refused batch.
func (b *fetchBudget) backoff(failures int) time.Duration {
	const first, longest = 250 * time.Millisecond, 5 * time.Second // as franz-go's own
	const doublingsMax = 10
	if b.refused.Swap(false) {
		return 0
	}
	pause := first << min(max(failures-1, 0), doublingsMax)
	return min(pause*4/5+rand.N(pause*2/5), longest)
}

func (b *fetchBudget) OnNewClient(cl *kgo.Client) {
	b.cl = cl
	b.least, b.most = cl.OptValue(kgo.FetchMinBytes).(int32), cl.OptValue(kgo.FetchMaxBytes).(int32)
	b.partitionMost = cl.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	b.resize(firstFetchBytes)
}

func (b *fetchBudget) resize(bytes int64) {
	b.cl.UpdateFetchMaxBytes(int32(min(max(bytes, int64(b.least), 1), int64(b.most))), b.partitionMost)
}

func (b *fetchBudget) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Fetch {
		b.fetched.Store(0)
		b.decoded.Store(0)
	}
}

func (b *fetchBudget) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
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
