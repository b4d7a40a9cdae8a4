package simulation

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// A misses that it no longer leads the remote log metadata, and so misses the owner's next token.
// The guard foreign-store fails this test if A takes its own cluster for a copy.
func TestABrokerWithOldMetadataReportsNoOtherOwnerOfTheStore(t *testing.T) {
	const ownerObject = "/store/" + objectstore.OwnerKey
	simulate(t, 1, func(c *cluster) {
		c.beginScenario(slices.Concat(shrinkingSettings[tieredTopic], []string{"remote.log.manager.task.interval.ms=100"})...)
		c.must(c.remote.MkdirAll("/store", 0o755))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable", "true"))
		awaitClaim := func(old []byte) (claim []byte) {
			c.await("a new token is in the store", func() bool {
				var err error
				claim, err = vfs.ReadFile(c.remote, ownerObject)
				return err == nil && !bytes.Equal(claim, old)
			})
			return claim
		}
		awaitClaim(nil)

		// Another broker than A has to hold the claim.
		c.stop(A)
		c.must(c.remote.Remove(ownerObject))
		awaitClaim(nil)
		c.heal()
		c.lead(A, tiered.MetadataTopic)
		time.Sleep(10 * time.Second) // A forgets that it has just found the controller
		claim := awaitClaim(nil)

		release := c.net.hold(func(p packet) bool { return p.to == A && p.port == controllerPort && p.key == kmsg.Fetch })
		moved := background(func() error { return c.reassign(tiered.MetadataTopic, B, C) }) // the response waits for A
		c.must(vfs.WriteFile(c.remote, ownerObject+".challenge", claim))
		awaitClaim(claim)
		if c.leader(tiered.MetadataTopic) == A || c.node(A).Image().Topic(tiered.MetadataTopic).Partitions[0].Leader != A {
			c.t.Fatal("A should be deposed, and not know it")
		}
		time.Sleep(5 * time.Second)
		c.shows(A, "/health", "cannot confirm that the remote store belongs to its cluster")

		release()
		c.must(<-moved)
		c.heal()
		c.await("A confirms the owner", func() bool { return !bytes.Contains(c.get(A, "/health"), []byte("remote store")) })
	})
}
