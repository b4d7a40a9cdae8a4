package node

import (
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A gatedDisk creates the directories of topic t only after its gate has opened.
type gatedDisk struct {
	vfs.FS
	gate chan struct{}
}

func (d gatedDisk) MkdirAll(name string, perm fs.FileMode) error {
	if strings.Contains(name, "/t-") {
		<-d.gate
	}
	return d.FS.MkdirAll(name, perm)
}

// A log learns of a smaller ISR only when the image has been applied to its partition, which can take long.
func TestMetadataIsOutdatedUntilReplicasFollowIt(t *testing.T) {
	onSite(t, func(s site) {
		first, disk := s.start(1), gatedDisk{vfs.NewMem(), make(chan struct{})}
		second, err := s.try(2, disk)
		must.Succeed(s, err)
		time.Sleep(2 * catchUpMax)
		call[*kmsg.CreateTopicsResponse](first, &kmsg.CreateTopicsRequest{Version: 5, TimeoutMillis: 10_000,
			Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 2}}})
		s.await(func() bool { return second.broker.newest.Load().Topic("t") != nil })
		if !second.quorum.mayBeOutdated(second.Image()) {
			s.Error("the metadata counts as current before the replicas follow it")
		}
		close(disk.gate)
		s.await(func() bool { return !second.quorum.mayBeOutdated(second.Image()) })
	})
}
