package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// borrowLeaders brings an outdated view up to date for a request, with the leaders and ISRs that another broker has. The view stays
// outdated if that broker does not answer, refuses a topic, or has other topics or partitions than the view.
func (h *Metadata) borrowLeaders(ctx context.Context, req *wire.Request, v *view, r *kmsg.MetadataRequest) {
	if !v.outdated || fromNode(req) { // or two could ask each other
		return
	}
	req.Waits()
	relayed := &kmsg.MetadataRequest{Topics: r.Topics}
	if r.Version == 0 && len(r.Topics) == 0 {
		relayed.Topics = nil
	}
	resp, err := relayed.RequestWith(ctx, h.FitBroker)
	if err != nil {
		h.Log.Debug("no other broker has answered for this one's outdated metadata", "error", err)
		return
	}
	v.borrowed, v.existing = map[kmeta.TopicIDPartition]*kmsg.MetadataResponseTopicPartition{}, map[string]bool{}
	for _, t := range resp.Topics {
		if t.Topic != nil && len(t.Partitions) > 0 {
			v.existing[*t.Topic] = true
		}
		for i, p := range t.Partitions {
			v.borrowed[kmeta.TopicIDPartition{TopicID: t.TopicID, Partition: p.Partition}] = &t.Partitions[i]
		}
	}
	differs := func(t kmsg.MetadataResponseTopic) bool {
		own := v.img.TopicByID(t.TopicID)
		return own == nil || len(own.Partitions) != len(t.Partitions)
	}
	v.outdated = slices.ContainsFunc(resp.Topics, differs) || (relayed.Topics == nil && len(resp.Topics) != v.img.TopicCount())
}

// partition returns a partition of the image, with its borrowed leader and ISR if there are any.
func (v *view) partition(t *metadata.Topic, n int) *metadata.Partition {
	theirs := v.borrowed[kmeta.TopicIDPartition{TopicID: t.ID, Partition: int32(n)}]
	if theirs == nil {
		return t.Partitions[n]
	}
	p := *t.Partitions[n]
	p.Leader, p.LeaderEpoch, p.ISR = theirs.Leader, metadata.Epoch(theirs.LeaderEpoch), theirs.ISR
	return &p
}
