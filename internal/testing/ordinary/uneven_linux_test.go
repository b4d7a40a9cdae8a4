package ordinary

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	// uneven is the topic with skewed partitions and records of 0 bytes to 3 MiB. Each situation has it.
	uneven         = "uneven"
	unevenBatchMax = 4 << 20
)

// drawSize makes each order of magnitude equally likely.
func drawSize(random *rand.Rand, least, most int) int {
	return int(float64(least) * math.Pow(float64(most)/float64(least), random.Float64()))
}

// unevenSizes returns sizes with exactly that mean. Most are far smaller, some are 0, and none exceeds sixteen times the mean.
func unevenSizes(random *rand.Rand, count, mean int) []int {
	sizes := make([]int, count)
	for group := range slices.Chunk(sizes, 16) {
		left := len(group) * mean
		for i := range len(group) - 1 {
			group[i] = drawSize(random, 1, left+1) - 1
			left -= group[i]
		}
		group[len(group)-1] = left
		random.Shuffle(len(group), func(i, j int) { group[i], group[j] = group[j], group[i] })
	}
	return sizes
}

func TestUnevenSizesKeepTheirMean(t *testing.T) {
	for _, count := range []int{1, 16, 1000} {
		sizes, sum := unevenSizes(rand.New(rand.NewPCG(1, 1)), count, 100), 0
		for _, size := range sizes {
			sum += size
		}
		least, most := slices.Min(sizes), slices.Max(sizes)
		isUneven := least == 0 && most > 800
		if sum != count*100 || most > 1600 || (count == 1000 && !isUneven) {
			t.Errorf("%d sizes from %d to %d have the sum %d", count, least, most, sum)
		}
	}
}

// writeUneven returns the records, with their offsets. It leaves the choices of the parts as they are.
func (r *run) writeUneven() (records []*kgo.Record) {
	random := rand.New(rand.NewPCG(r.seed, 2))
	r.createTopic(uneven, r.backlogPartitions(), fmt.Sprint("max.message.bytes=", unevenBatchMax))
	sizes := append(unevenSizes(random, 256, 16<<10), drawSize(random, 1<<20, 2<<20), drawSize(random, 2<<20, 3<<20))
	for number, i := range random.Perm(len(sizes)) {
		records = append(records, &kgo.Record{
			Topic: uneven, Partition: int32(drawSize(random, 1, r.backlogPartitions()) - 1), // the last one stays empty
			Key: fmt.Append(nil, number), Value: must.Get(incompressible(sizes[i])),
		})
	}
	batchRecords := drawSize(random, 8, 128)
	r.await("records are written", func(ctx context.Context) error {
		return r.produce(ctx, records, batchRecords, kgo.ProducerBatchMaxBytes(unevenBatchMax))
	})
	return records
}

// judgeUneven has the client of each application read the topic, with fetch settings that the seed draws.
func (r *run) judgeUneven(written []*kgo.Record) {
	random := rand.New(rand.NewPCG(r.seed, 3))
	total, each, waitMillis := drawSize(random, 16<<10, 4<<20), drawSize(random, 1<<10, 1<<20), pick(random, 10, 100, 500)
	least := pick(random, 1, min(total, each)/2)
	limits := []string{
		fmt.Sprint("fetch.max.bytes=", total), fmt.Sprint("max.partition.fetch.bytes=", each), fmt.Sprint("fetch.min.bytes=", least),
	}
	r.logf("%s is read with %s and a wait of %d ms", uneven, limits, waitMillis)

	var read []*kgo.Record
	r.await("a topic is read", func(ctx context.Context) error {
		read = nil
		return r.readAll(ctx, uneven, func(record *kgo.Record) { read = append(read, record) }, impatient,
			kgo.FetchMaxBytes(int32(total)), kgo.FetchMaxPartitionBytes(int32(each)),
			kgo.FetchMinBytes(int32(least)), kgo.FetchMaxWait(time.Duration(waitMillis)*time.Millisecond))
	})
	if !sameRecords(read, written) {
		detail := fmt.Sprintf("the %d records of franz-go differ from the %d that were written", len(read), len(written))
		r.note(finding{Kind: wrongRecords, Subject: uneven, Amount: 1, Detail: detail})
	}
	if r.has("java") {
		r.judgeUnevenReader(rig.JavaReader, len(written), append(limits, fmt.Sprint("fetch.max.wait.ms=", waitMillis)))
	}
	if r.has("librdkafka") { // which refuses a fetch.max.bytes below message.max.bytes
		own := []string{"group.id=uneven-librdkafka", fmt.Sprint("fetch.wait.max.ms=", waitMillis), fmt.Sprint("message.max.bytes=", total)}
		r.judgeUnevenReader(rig.LibrdkafkaReader, len(written), append(own, limits...))
	}
}

func (r *run) judgeUnevenReader(reader rig.Program, records int, settings []string) {
	stream := rig.Stream{Brokers: r.brokers(), Topic: uneven, Partitions: r.backlogPartitions(), Interval: time.Second}
	history := r.StartClient(reader, stream, settings...)
	r.await("a group reads all records", func(context.Context) error {
		read := len(history.Records())
		return unless(read == records || len(history.Failures()) > 0, "%s has %d of %d uneven records", reader, read, records)
	})
	if failures := history.Failures(); len(failures) > 0 {
		r.note(finding{Kind: unfinished, Subject: string(reader) + " reads uneven records", Amount: 1, Detail: failures[0]})
	}
}

// sameRecords reports whether each partition has the same records in the same order.
func sameRecords(some, others []*kgo.Record) bool {
	byPartition := func(records []*kgo.Record) []*kgo.Record {
		return slices.SortedStableFunc(slices.Values(records), func(a, b *kgo.Record) int { return int(a.Partition - b.Partition) })
	}
	return slices.EqualFunc(byPartition(some), byPartition(others), func(a, b *kgo.Record) bool {
		return a.Partition == b.Partition && a.Offset == b.Offset && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
	})
}
