package replica

import (
	"context"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchWhole gets the batches of which the session's response had only a fragment. A leader of 0.7.0 sends one if a partition's next
// batch exceeds a size limit, and counts that as the partition's turn. It sends such a batch whole only for the first partition
// with records, which in a busy session is always another one. So these partitions get a request of their own.
func (f *fetcher) fetchWhole(ctx context.Context, items []*fetchItem) error {
	rand.Shuffle(len(items), func(i, j int) { items[i], items[j] = items[j], items[i] })
	req := f.newRequest()
	req.SessionEpoch = -1 // no session
	for _, item := range items {
		ask := f.askFor(item)
		ask.PartitionMaxBytes = max(ask.PartitionMaxBytes, req.MaxBytes/int32(len(items)))
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: item.p.id, Partitions: []kmsg.FetchRequestTopicPartition{ask}})
	}
	resp, err := f.send(ctx, req)
	if err != nil {
		return err
	}
	_, err = f.applyResponse(ctx, resp) // the session returns to those that still did not fit
	return err
}
