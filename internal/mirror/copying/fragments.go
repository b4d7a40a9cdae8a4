package copying

import (
	"context"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// fetchWhole gets the batches of which a response had only a fragment. A source of 0.7.0 or older sends one if a partition's next
// batch exceeds a size limit, and counts that as the partition's turn. It sends such a batch whole only for the first partition
// with records, which in a busy session is always another one. So these partitions get a request of their own.
func (f *fetcher) fetchWhole(ctx context.Context, last *kmsg.FetchResponse) error {
	var positions []client.FetchPosition
	for _, t := range last.Topics {
		for _, r := range t.Partitions {
			s := f.streams[comparing.ResponseKey{Topic: t.Topic, ID: t.TopicID, Partition: r.Partition}]
			if s != nil && record.IsFragment(r.RecordBatches) {
				positions = append(positions, s.from.Position(s.next))
			}
		}
	}
	if len(positions) == 0 {
		return nil
	}
	rand.Shuffle(len(positions), func(i, j int) { positions[i], positions[j] = positions[j], positions[i] })
	resp, err := f.send(ctx, client.NewFetch(transfer.FetchBytes(f.rate, f.size), 0, positions...))
	if err != nil {
		return err
	}
	size, err := f.handle(ctx, resp)
	if err != nil {
		return err
	}
	return f.pace(ctx, resp, size)
}
