package controller

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/quorum"
)

// onQuorum runs a request that the quorum's leader handles without the controller's writer. In these APIs, a node that does not lead
// answers NOT_LEADER_OR_FOLLOWER instead of NOT_CONTROLLER.
func (c *Controller) onQuorum(ctx context.Context, do func() error) (code int16, message *string) {
	if c.refusal != nil {
		return codeAndMessage(c.refusal)
	}
	err := noteDeposed(ctx, do())
	if errors.Is(err, quorum.ErrNotLeader) {
		return kerr.NotLeaderForPartition.Code, nil
	}
	return codeAndMessage(err)
}

func (c *Controller) describeQuorum(ctx context.Context, r *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	resp := r.ResponseKind().(*kmsg.DescribeQuorumResponse)
	code, message := c.onQuorum(ctx, func() error {
		resp = c.quorum.Describe(r)
		if !c.active() {
			return quorum.ErrNotLeader
		}
		return nil
	})
	if len(resp.Topics) == 0 {
		resp.ErrorCode, resp.ErrorMessage = code, message
	}
	return resp
}

func (c *Controller) addVoter(ctx context.Context, r *kmsg.AddRaftVoterRequest) *kmsg.AddRaftVoterResponse {
	resp := r.ResponseKind().(*kmsg.AddRaftVoterResponse)
	resp.ErrorCode, resp.ErrorMessage = c.onQuorum(ctx, func() error {
		if err := checkNewVoter(c.Image(), r.VoterID); err != nil {
			return err
		}
		return c.quorum.AddVoter(ctx, r)
	})
	return resp
}

func (c *Controller) removeVoter(ctx context.Context, r *kmsg.RemoveRaftVoterRequest) *kmsg.RemoveRaftVoterResponse {
	resp := r.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
	resp.ErrorCode, resp.ErrorMessage = c.onQuorum(ctx, func() error { return c.quorum.RemoveVoter(ctx, r) })
	return resp
}

func (c *Controller) updateVoter(ctx context.Context, r *kmsg.UpdateRaftVoterRequest) *kmsg.UpdateRaftVoterResponse {
	resp := r.ResponseKind().(*kmsg.UpdateRaftVoterResponse)
	resp.ErrorCode, _ = c.onQuorum(ctx, func() error { return c.quorum.UpdateVoter(ctx, r) })
	return resp
}
