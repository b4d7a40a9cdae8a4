package client

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
)

// newLeaderPatience is how long a new leader may take to learn its high watermark. It needs a fetch of each member of the ISR.
const newLeaderPatience = 3 * time.Second

// duringLeaderChange leaves the caller time to report a partition whose change of leader does not end.
func duringLeaderChange(ctx context.Context) Retry {
	return Retry{Until: time.Now().Add(min(newLeaderPatience, deadline.Left(ctx)/2))}
}

// requestOffsets lets franz-go divide a request among the leaders of its partitions, and repeats it while one of them changes.
// franz-go follows only one of two leaders of a topic that move at once. If a repeat fails, the response before it is returned.
func (a *Admin) requestOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) (kmsg.Response, error) {
	resp, err := req.RequestWith(ctx, a.Client)
	if err != nil || !leaderChanges(resp) {
		return resp, err
	}
	repeats, cancel := context.WithTimeout(ctx, deadline.Left(ctx)/2)
	defer cancel()
	duringLeaderChange(ctx).Poll(repeats, func() bool {
		if newer, err := req.RequestWith(repeats, a.Client); err == nil {
			resp = newer
		}
		return !leaderChanges(resp)
	})
	return resp, nil
}

func leaderChanges(resp *kmsg.ListOffsetsResponse) bool {
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.NotLeaderForPartition.Code || p.ErrorCode == kerr.OffsetNotAvailable.Code {
				return true
			}
		}
	}
	return false
}
