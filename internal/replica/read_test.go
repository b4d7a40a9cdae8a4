package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

func followerReader() *Reader {
	return &Reader{Kind: FollowerReader, BrokerID: 2, BrokerEpoch: -1, Received: time.Now()}
}

func fetchAt(offset Offset) Fetch {
	return Fetch{Offset: offset, LeaderEpoch: -1, LastEpoch: -1, MaxBytes: 1 << 20, Recorded: new(bool)}
}

// readAt returns how many bytes a reader gets.
func readAt(t *testing.T, p *Partition, reader *Reader, offset Offset) int64 {
	t.Helper()
	r, err := p.Read(reader, fetchAt(offset))
	must.Succeed(t, err)
	defer r.Data.Release()
	return r.Data.Size
}

// keeps I28
func TestOnlyFollowersAndRepairsReadAboveTheHighWatermark(t *testing.T) {
	_, p := ledWithFollower(t)
	produceOne(t, p, 1)
	for kind, sees := range map[ReaderKind]bool{ConsumerReader: false, ToolReader: false, FollowerReader: true, RepairReader: true} {
		reader := followerReader()
		reader.Kind = kind
		if size := readAt(t, p, reader, 0); (size > 0) != sees {
			t.Errorf("a reader of kind %d gets %d bytes", kind, size)
		}
	}
	readAt(t, p, followerReader(), 1)
	if readAt(t, p, &Reader{Kind: ConsumerReader}, 0) == 0 {
		t.Error("a consumer does not get a committed batch")
	}
}

func TestAReadThatIsRefusedForTheRoleNamesTheLeader(t *testing.T) {
	c, p := ledWithFollower(t)
	c.apply(moved(p.TopicID(), 0, -1))
	r, err := p.Read(&Reader{Kind: ConsumerReader}, fetchAt(0))
	if !errors.As(err, new(*NotLeaderError)) || r.Leader != p.Metadata() {
		t.Errorf("%v, with the leader %+v", err, r.Leader)
	}
}
