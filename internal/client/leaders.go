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
// franz-go follows only one of two leaders of a topic that move at once. The last response is returned in any case.
func (a *Admin) requestLeaders(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	duringLeaderChange(ctx).Poll(ctx, func() bool {
		resp, err = a.Client.Request(ctx, req)
		return err != nil || !leaderChanges(resp)
	})
	return resp, err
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
