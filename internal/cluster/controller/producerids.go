package controller

import (
	"context"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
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

// chooseOwnProducerIDs returns the record that moves the cluster to metadata.OwnProducerIDs, if recs create or change its first copy.
func chooseOwnProducerIDs(img *metadata.Image, recs []kmeta.Record) []kmeta.Record {
	storesCopy := func(r kmeta.Record) bool {
		c, ok := r.(*kmeta.ConfigRecord)
		return ok && c.Value != nil && strings.HasPrefix(c.Name, metadata.MirrorPrefix) && metadata.ParseMirror(*c.Value).State.IsCopy()
	}
	if img.NextProducerID() >= metadata.OwnProducerIDs || !slices.ContainsFunc(recs, storesCopy) {
		return nil
	}
	random := kmeta.RandomUUID()
	next := metadata.OwnProducerIDs + int64(binary.BigEndian.Uint64(random[8:])%metadata.OwnProducerIDs)
	return []kmeta.Record{&kmeta.ProducerIDsRecord{BrokerID: -1, BrokerEpoch: -1, NextProducerID: next}}
}
