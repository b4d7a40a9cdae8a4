package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// This file commits the limits below which replicas may remove records. See docs/decisions/0074.

// HandleLimits answers the body of a private.LimitsKey request.
func (c *Controller) HandleLimits(ctx context.Context, body []byte) ([]byte, error) {
	var req private.LimitsRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, fmt.Errorf("a proposal of log limits: %w", err)
	}
	if !c.active() {
		return json.Marshal(private.LimitsResponse{ErrorCode: errorCode(quorum.ErrNotLeader)})
	}
	if len(req.Low) > 0 {
		return json.Marshal(c.answerLowReport(&req))
	}
	var resp private.LimitsResponse
	resp.ErrorCode = errorCode(c.write(ctx, func(d draft) (recs []kmeta.Record, _ error) {
		if _, err := registeredBroker(d.img, req.Broker, req.BrokerEpoch); err != nil {
			return nil, err
		}
		e, seen, mayBegin := c.election(d.img), map[*metadata.Partition]bool{}, c.grantsFirstLimits(d.img)
		for _, proposal := range req.Proposals {
			ch, refused := e.changeByID(proposal.TopicID, proposal.Partition, seen)
			if refused != nil {
				continue
			}
			proposal.Initial = proposal.Initial && mayBegin
			if rec := ch.raiseLimits(req.Broker, proposal); rec != nil {
				recs = append(recs, rec)
			}
		}
		resp.Offset = d.img.Offset()
		if len(recs) > 0 {
			resp.Offset = d.next
		}
		return recs, nil
	}))
	return json.Marshal(resp)
}

// raiseLimits returns the record for a broker's proposal, or nil if it is outdated or raises nothing. keeps I12
func (ch *partitionChange) raiseLimits(broker int32, proposal private.LimitsProposal) *kmeta.PartitionChangeRecord {
	p := ch.before
	before, known := p.Limits()
	switch {
	case p.Leader < 0, p.LeaderEpoch != proposal.LeaderEpoch, !slices.Contains(p.Replicas, broker):
		return nil
	case known && before.Permits(proposal.LogLimits):
		return nil
	case !known && (!proposal.Initial || p.Leader != broker):
		return nil
	}
	limits, rec := before.Max(proposal.LogLimits), ch.emptyRecord()
	if limits.PurgedTo > before.PurgedTo && len(p.ISR) < len(p.Replicas) {
		rec.Leader = p.Leader // in a new leader epoch, a replica that is behind learns the limit before it fetches again
	}
	p.StateLastISR(rec, ch.last)
	p.StateLimits(rec, limits)
	return rec
}

var errKeepsNoLimits = errors.New("the active controller runs Kafka")

// SendLimits sends proposals or a report to the active controller once.
func (c *Client) SendLimits(ctx context.Context, req *private.LimitsRequest) (resp private.LimitsResponse, _ error) {
	api := privateAPI{private.LimitsKey, errKeepsNoLimits, (*Controller).HandleLimits}
	if err := c.ask(ctx, api, req, &resp); err != nil {
		return resp, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}
