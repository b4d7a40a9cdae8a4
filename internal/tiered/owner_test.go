package tiered

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// A cluster has one broker. A copy of the struct, once started, is a copy of its disks.
type cluster struct {
	*ownership
	id, adoptToken string
	topicID        kmeta.UUID
	remoteMetadata *world
	epoch          int64
	uploaded       bool
	cutOff         bool // from the controller quorum
}

func (c cluster) start(t *testing.T, store objectstore.Store) *cluster {
	remoteMetadata := newWorld()
	if c.remoteMetadata != nil {
		remoteMetadata.batches = append(remoteMetadata.batches, c.remoteMetadata.batches...)
	}
	c.remoteMetadata, c.epoch = remoteMetadata, c.epoch+1
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay([]kmeta.Record{
		&kmeta.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: c.epoch}, &kmeta.TopicRecord{Name: MetadataTopic, TopicID: c.topicID},
	}, 10, 0)
	must(t, err)
	replayed := newCatalog(remoteMetadata, 1)
	c.ownership = &ownership{
		ctx: t.Context(), store: store, clusterID: c.id, broker: 1, poll: time.Second, image: func() *metadata.Image { return img },
		catalog: func(kmeta.UUID) *catalog { return replayed }, adopt: func() string { return c.adoptToken }, hasSegments: func() bool { return c.uploaded },
		catchUp: func(context.Context) error {
			if c.cutOff {
				return context.DeadlineExceeded
			}
			return nil
		},
	}
	return &c
}

// A laggingLeader serves none of the records that its predecessor has committed.
type laggingLeader struct{ *world }

func (laggingLeader) bounds(context.Context) (start, end storage.Offset, _ error) { return 0, 1, nil }

func TestALaggingHighWatermarkMakesNoStoreForeign(t *testing.T) {
	c := cluster{id: "c", topicID: kmeta.RandomUUID()}.start(t, newWorld())
	c.catalog = func(kmeta.UUID) *catalog { return newCatalog(laggingLeader{newWorld()}, 1) }
	own := claim{ClusterID: c.id, TopicID: c.topicID.String(), Token: "token"}
	if err := c.check(own, c.image().Topic(MetadataTopic)); !errors.Is(err, errNewLeader) {
		t.Errorf("got %v", err)
	}
}

func TestOwnership(t *testing.T) {
	// run lets clusters poll for long enough to take over.
	run := func(t *testing.T, clusters ...*cluster) {
		for range 8 {
			for _, c := range clusters {
				if err := c.maintain(); !isForeign(err) {
					must(t, err)
				}
			}
			time.Sleep(time.Second)
		}
	}
	refused := func(t *testing.T, c *cluster, want string) (token string) {
		t.Helper()
		for _, deleting := range []bool{false, true} {
			refusal, ok := errors.AsType[foreignError](c.permit(deleting))
			if token = refusal.token; !ok || !strings.Contains(refusal.Error(), want) || !strings.HasSuffix(refusal.Error(), AdoptKey+"="+token) {
				t.Fatalf("deleting %v: %v, want %q", deleting, c.permit(deleting), want)
			}
		}
		return token
	}
	for name, scenario := range map[string]func(t *testing.T, store objectstore.Store, original *cluster){
		"a restart delays deletions": func(t *testing.T, store objectstore.Store, original *cluster) {
			restarted := original.start(t, store)
			if must(t, restarted.permit(false)); !errors.Is(restarted.permit(true), errClaimPending) {
				t.Error("it may delete before it knows that it is no copy")
			}
			run(t, restarted)
			must(t, restarted.permit(true))
		},
		"a copy with a new id adopts the store": func(t *testing.T, store objectstore.Store, original *cluster) {
			disks := *original
			disks.id = "B"
			clone := disks.start(t, store)
			run(t, clone)
			clone.adoptToken = refused(t, clone, "cluster A")
			must(t, original.permit(true), clone.permit(true))
			refused(t, original, "cluster B")
			disks = *clone
			disks.id = "C"
			refused(t, disks.start(t, store), "cluster B") // the setting that it inherits is spent
		},
		"a copy of a running cluster": func(t *testing.T, store objectstore.Store, original *cluster) {
			clone := original.start(t, store)
			run(t, clone, original)
			refused(t, clone, "a copy")
			must(t, original.permit(true))
		},
		"a copy from before a restart": func(t *testing.T, store objectstore.Store, original *cluster) {
			restarted := original.start(t, store)
			run(t, restarted)
			refused(t, original.start(t, store), "a copy")
		},
		"a new cluster with the same id": func(t *testing.T, store objectstore.Store, _ *cluster) {
			refused(t, cluster{id: "A", topicID: kmeta.UUID{2}}.start(t, store), "another "+MetadataTopic)
		},
		"a broker that does not know the topic yet": func(t *testing.T, store objectstore.Store, original *cluster) {
			withoutTopic := func(broker int32, holderEpoch int64) *cluster {
				records := []kmeta.Record{&kmeta.RegisterBrokerRecord{BrokerID: 1, BrokerEpoch: holderEpoch}}
				img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(records, 9, 0)
				must(t, err)
				c := original.start(t, store)
				c.broker, c.image = broker, func() *metadata.Image { return img }
				return c
			}
			for _, deleting := range []bool{false, true} {
				if err := withoutTopic(2, original.epoch).permit(deleting); !errors.Is(err, errClaimPending) {
					t.Errorf("deleting %v in the holder's cluster: %v", deleting, err)
				}
			}
			if must(t, withoutTopic(2, original.epoch).refusal()); !isForeign(withoutTopic(2, original.epoch+1).refusal()) {
				t.Error("the health check misses a foreign store")
			}
			refused(t, withoutTopic(2, original.epoch+1), "another "+MetadataTopic)
			refused(t, withoutTopic(1, original.epoch), "another "+MetadataTopic) // a new cluster can repeat an epoch
		},
		"a broker that is cut off refuses only another cluster's id": func(t *testing.T, store objectstore.Store, original *cluster) {
			withoutToken := cluster{id: original.id, topicID: original.topicID, cutOff: true}.start(t, store)
			withoutTopic := original.start(t, store)
			withoutTopic.cutOff, withoutTopic.image = true, metadata.Empty
			for _, c := range []*cluster{withoutToken, withoutTopic} {
				if err := c.refusal(); !errors.Is(err, errOwnerUnknown) {
					t.Errorf("got %v", err)
				}
				c.cutOff = false
				refused(t, c, "a cluster with the same id")
			}
			refused(t, cluster{id: "B", topicID: original.topicID, cutOff: true}.start(t, store), "cluster A")
		},
		"a broker that is only behind catches up": func(t *testing.T, store objectstore.Store, original *cluster) {
			c := cluster{id: original.id, topicID: original.topicID}.start(t, store)
			c.catchUp = func(context.Context) error {
				c.catalog = original.catalog
				return nil
			}
			must(t, c.permit(false))
		},
		"outdated metadata delays no adoption": func(t *testing.T, store objectstore.Store, original *cluster) {
			clone := cluster{id: original.id, topicID: original.topicID}.start(t, store)
			clone.adoptToken = refused(t, clone, "a copy")
			clone.cutOff = true
			must(t, clone.permit(true))
			refused(t, original, "a copy")
		},
		"clusters that already share a prefix": func(t *testing.T, store objectstore.Store, original *cluster) {
			other := cluster{id: "B", topicID: kmeta.UUID{2}, uploaded: true}.start(t, store)
			must(t, other.permit(true), original.permit(true))
			disks := *other
			disks.id = "C"
			refused(t, disks.start(t, store), "cluster B")
		},
		"a corrupt owner object": func(t *testing.T, store objectstore.Store, original *cluster) {
			must(t, objectstore.PutBytes(t.Context(), store, objectstore.OwnerKey, make([]byte, ownerBytes)))
			if err := original.permit(true); err == nil || !strings.Contains(err.Error(), "corrupt") {
				t.Error(err)
			}
			must(t, store.Delete(t.Context(), objectstore.OwnerKey), original.permit(true))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := storagetest.NewMem(t)
				store, err := objectstore.Open("file:///store", disk)
				must(t, err, disk.MkdirAll("/store", 0o755))
				original := cluster{id: "A", topicID: kmeta.UUID{1}}.start(t, store)
				must(t, original.permit(true))
				scenario(t, store, original)
			})
		})
	}
}

func TestOnlyTheOwnerChangesTheStore(t *testing.T) {
	w := newWorld()
	b := w.newBroker(t)
	b.fill(1, 100, 100)
	must(t, b.work())
	objects, records := len(w.objects), len(w.batches)
	b.permit = func(bool) error { return foreignError{} }
	b.fill(2, 100, 100)
	uploading := b.work()
	must(t, storagetest.ErrOf(b.log.DeleteRecords(b.log.EndOffset())))
	expiring := b.work()
	b.setTiered("false")
	sweeping := b.removeUntiered(b.catalog, func() *metadata.Image { return b.image })
	if !isForeign(uploading) || !isForeign(expiring) || !isForeign(sweeping) || objects == 0 || len(w.objects) != objects || len(w.batches) != records {
		t.Errorf("%d of %d objects, %d of %d records: %v, %v, %v", len(w.objects), objects, len(w.batches), records, uploading, expiring, sweeping)
	}
}
