package simulation

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// These tests show exceptions in docs/reference/guarantees.md. If one fails because nothing is lost any more, remove its row.

func TestWipedMajorityOfAStaticQuorumBeginsAnewIfItIsAlone(t *testing.T) {
	combined(t, func(c *cluster) {
		c.kill(1, 2, 3)
		c.wipe(1)
		c.wipe(2)
		c.start(1, 2)
		if c.node(1).Image().Topic("t") != nil {
			c.t.Error("the topic has survived")
		}
	})
}

func TestALeadersFilesSetTheLogStartAtAnOldMetadataVersion(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.add(1, "process.roles=controller")
		old := metadata.Snapshot{Records: metadata.BootstrapRecordsAt(metadata.DirectoriesLevel-1, nil)}
		c.must(vfs.WriteFile(c.hosts[1].fs, "data/bootstrap.checkpoint", must.Get(old.AppendTo(nil, 0))))
		for _, id := range []int32{A, B, C} {
			c.add(id)
		}
		c.heal()
		c.must(c.create("t", []int32{A, B, C}))
		c.putSegments("a", "b", "c")
		warns := func() bool {
			return slices.ContainsFunc(c.status(A).Findings, func(f admin.Finding) bool { return f.Kind == findings.NoLogLimits })
		}
		c.await("the status warns", warns)

		c.stop(C, B, A)
		disk := c.hosts[A].fs
		c.must(disk.Remove("data/t-0/" + logfile.SegmentList))
		c.must(disk.Remove("data/t-0/leader-epoch-checkpoint"))
		c.must(disk.RemoveAll("data/t-0/" + logfile.SpareList))
		c.must(disk.Remove("data/t-0/" + logfile.Name(0, logfile.LogSuffix)))
		c.must(vfs.WriteFile(disk, "data/"+checkpoint.LogStartFile, []byte("0\n1\nt 0 1\n")))
		c.start(A)
		c.heal()
		c.put("d", "e")
		c.expectStart(1)

		raise := &kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: metadata.MetadataVersion, MaxVersionLevel: metadata.DirectoriesLevel, UpgradeType: 1},
		}}
		resp := must.Get(raise.RequestWith(c.t.Context(), c.anyBroker()))
		c.must(failure(resp.ErrorCode, resp.ErrorMessage))
		c.await("the warning ends", func() bool { return !warns() })
	})
}
