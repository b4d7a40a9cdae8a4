package quorum

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
)

// AutoJoin asks the leader to make this controller a voter whenever it is none, until ctx ends.
func (q *Quorum) AutoJoin(ctx context.Context) {
	for timing.Sleep(ctx, time.Second) {
		s, err := q.status.Await(ctx, func(s Status) bool { return s.LeaderAddress != "" && s.Voters.KRaftVersion > 0 && !q.votesIn(s.Voters) })
		if err != nil {
			return
		}
		if err := q.join(ctx, s); err != nil && ctx.Err() == nil {
			q.o.Logger.Warn("cannot join the voters yet", "error", err)
		}
	}
}

// join takes one step: it removes the voter that this node was on a former disk, or adds this node.
func (q *Quorum) join(ctx context.Context, s Status) error {
	if former, ok := s.Voters.find(q.o.NodeID); ok {
		resp, err := q.pool.Request(ctx, s.LeaderAddress, &kmsg.RemoveRaftVoterRequest{ClusterID: &q.o.ClusterID, VoterID: q.o.NodeID, VoterDirectoryID: former.VoterDirectoryID})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.(*kmsg.RemoveRaftVoterResponse).ErrorCode)
	}
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.ClusterID, req.VoterID, req.VoterDirectoryID = &q.o.ClusterID, q.o.NodeID, q.o.DirectoryID
	for _, e := range q.o.Endpoints {
		req.Listeners = append(req.Listeners, kmsg.AddRaftVoterRequestListener{Name: e.Name, Host: e.Host, Port: e.Port})
	}
	resp, err := q.pool.Request(ctx, s.LeaderAddress, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.AddRaftVoterResponse).ErrorCode)
}
