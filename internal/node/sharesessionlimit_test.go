package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
)

func TestAShareFetchTakesASessionThatEndsWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		properties := local("group.share.max.share.sessions", "1", "group.share.max.size", "1")
		n, first := simulatedNode(t, Options{FS: vfs.NewMem(), Properties: properties})
		second := &shareMember{dataClient: dialSimulated(t, n, n.Addr())}
		fetch := func(member string, epoch int32) *kmsg.ShareFetchRequest {
			return &kmsg.ShareFetchRequest{
				Version: 1, GroupID: new("q"), MemberID: &member, ShareSessionEpoch: epoch, MaxWaitMillis: 1000, MaxRecords: 1,
			}
		}
		first.ask(fetch("a", 0))
		open := fetch("b", 0)
		second.expects(open, kerr.ShareSessionLimitReached)
		began := time.Now()
		second.send(open)
		synctest.Wait()
		first.ask(fetch("a", -1))
		if code := second.receive(open).(*kmsg.ShareFetchResponse).ErrorCode; code != 0 || time.Since(began) != time.Second {
			t.Errorf("code %d after %v, want a session after one wait", code, time.Since(began))
		}
	})
}
