package node

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/wire"
)

// Commits that come at once, large and small, refused and not, get each their own answer, though they share memory.
func TestCommitsAtOnce(t *testing.T) {
	n, _ := groupsNode(t, "")
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for k := range 200 {
				topics, partitions := (i+k)%3, (i*k)%5
				if k%50 == 0 {
					topics, partitions = 40, 40 // beyond commitWalkedMax
				}
				r := kafkatest.OffsetCommit(9, fmt.Sprint("g", i, k%7), topics, partitions)
				known := i%2 == 0
				if known {
					r.Generation, r.MemberID, r.InstanceID = -1, "", nil
				}
				if topics > 1 {
					r.Topics[1].Topic = "t" // the one that there is
				}
				resp := n.handle(context.Background(), wire.NewRequest(int16(kmsg.OffsetCommit), 9, nil, r.AppendTo(nil)))
				got := resp.Message().(*kmsg.OffsetCommitResponse)
				if len(got.Topics) != topics {
					t.Errorf("%d topics, want %d", len(got.Topics), topics)
				}
				for x, gt := range got.Topics {
					if gt.Topic != r.Topics[x].Topic || len(gt.Partitions) != partitions {
						t.Errorf("topic %q with %d partitions, want %q with %d", gt.Topic, len(gt.Partitions), r.Topics[x].Topic, partitions)
					}
					for y, p := range gt.Partitions {
						want := int16(3) // UNKNOWN_TOPIC_OR_PARTITION
						if gt.Topic == "t" && y == 0 {
							want = 69 // GROUP_ID_NOT_FOUND
							if known {
								want = 0
							}
						}
						if p.Partition != int32(y) || p.ErrorCode != want {
							t.Errorf("%s-%d: partition %d, code %d, want %d", gt.Topic, y, p.Partition, p.ErrorCode, want)
						}
					}
				}
				resp.Done()
			}
		})
	}
	all.Wait()
}
