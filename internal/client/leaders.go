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

// requestLeaders sends a request that franz-go divides among the leaders of its partitions, and repeats it while one of them changes.
// franz-go follows only one of two leaders of a topic that move at once. If a repeat fails, the response before it is returned.
//
// Like the retries of franz-go and of call, a repeat includes partitions that have succeeded. So a deletion must name fixed offsets.
func (a *Admin) requestLeaders(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	resp, err := a.Client.Request(ctx, req)
	if err != nil || !leaderChanges(resp) {
		return resp, err
	}
	repeats, cancel := context.WithTimeout(ctx, deadline.Left(ctx)/2)
	defer cancel()
	duringLeaderChange(ctx).Poll(repeats, func() bool {
		newer, err := a.Client.Request(repeats, req)
		if err == nil {
			resp = newer
		}
		return !leaderChanges(resp)
	})
	return resp, nil
}

func leaderChanges(resp kmsg.Response) bool {
	codes := map[int16]bool{}
	switch resp := resp.(type) {
	case *kmsg.ListOffsetsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				codes[p.ErrorCode] = true
			}
		}
	case *kmsg.DeleteRecordsResponse:
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				codes[p.ErrorCode] = true
			}
		}
	}
	return codes[kerr.NotLeaderForPartition.Code] || codes[kerr.OffsetNotAvailable.Code]
}
