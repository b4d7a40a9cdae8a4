package controller

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

const producerIDBlock = 1000

// AllocateProducerIDs reserves a block of producer ids for a broker.
func (c *Controller) AllocateProducerIDs(ctx context.Context, r *kmsg.AllocateProducerIDsRequest) *kmsg.AllocateProducerIDsResponse {
	resp := r.ResponseKind().(*kmsg.AllocateProducerIDsResponse)
	var first int64
	err := c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		if _, err := registeredBroker(d.img, r.BrokerID, r.BrokerEpoch); err != nil {
			return nil, err
		}
		first = max(d.img.NextProducerID(), 0)
		block := &kmeta.ProducerIDsRecord{BrokerID: r.BrokerID, BrokerEpoch: r.BrokerEpoch, NextProducerID: first + producerIDBlock}
		return []kmeta.Record{block}, nil
	})
	resp.ErrorCode = errorCode(err)
	if err == nil {
		resp.ProducerIDStart, resp.ProducerIDLen = first, producerIDBlock
	}
	return resp
}
