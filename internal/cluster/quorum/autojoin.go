package quorum

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
)

// AutoJoin asks the leader to add this controller to the voters whenever it is not one of them. It returns when ctx ends.
func (q *Quorum) AutoJoin(ctx context.Context) {
	for timing.Sleep(ctx, time.Second) {
		s, err := q.status.Await(ctx, func(s Status) bool {
			return s.LeaderAddress != "" && s.Voters.KRaftVersion > 0 && !q.votesIn(s.Voters)
		})
		if err != nil {
			return
		}
		if err := q.join(ctx, s); err != nil && ctx.Err() == nil {
			q.o.Logger.Warn("cannot join the voters yet", "error", err)
		}
	}
}

// join sends one request to the leader. If a voter has this node's id and a former directory id, it removes that voter. Otherwise it
// adds this node.
func (q *Quorum) join(ctx context.Context, s Status) error {
	if former, ok := s.Voters.find(q.o.NodeID); ok {
		req := &kmsg.RemoveRaftVoterRequest{ClusterID: &q.o.ClusterID, VoterID: q.o.NodeID, VoterDirectoryID: former.VoterDirectoryID}
		resp, err := q.pool.RequestTo(ctx, s.LeaderTarget(), req)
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
	resp, err := q.pool.RequestTo(ctx, s.LeaderTarget(), req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.AddRaftVoterResponse).ErrorCode)
}
