package ordinary

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/testing/rig"
)

// fillingBytes is what each small disk has of the topic whose deletion frees it. That covers the watermark, the reserve and the journal.
const fillingBytes = 72 << 20

func (r *run) useSmallDisks() { r.diskBytes = 512 << 20 }

// createOnAllDisks creates a topic of which each node has fillingBytes.
func (r *run) createOnAllDisks(topic string) {
	r.createTopic(topic, r.nodes, smallSegments)
	var first int
	r.changeReplicas([]string{topic}, func([]int32) (replicas []int32) {
		first++
		for i := range r.replicas {
			replicas = append(replicas, r.cluster[(first+i)%r.nodes].id)
		}
		return replicas
	})
	for range r.nodes { // with slow fsyncs, one step for all nodes would take too long
		r.write(topic, r.nodes, fillingBytes/r.replicas)
	}
}

// changeMetadata keeps changing a setting, so that the metadata log needs new blocks, as it does in a longer incident.
func (r *run) changeMetadata(ctx context.Context, topic string) error {
	return r.withClient(ctx, func(client *kgo.Client) (err error) {
		for i := 0; rig.Sleep(ctx, 40*time.Millisecond); i++ {
			err = alterationError(kadm.NewClient(client).AlterTopicConfigs(ctx, alterations(fmt.Sprint("segment.jitter.ms=", i)), topic))
		}
		return err
	})
}

// fitsFullDisk leaves out what would fill the disks again, or make filling them take minutes.
func fitsFullDisk(s situation) bool {
	return isSmall(s) && !s.has("large-records", "many-topics", "full-cards", "distant-zone", "slow-link")
}

// fillWithForeignFile lets another program take the last byte of one disk or of all, and whatever the nodes free.
// It removes its file only when the topic's records are gone.
func (r *run) fillWithForeignFile() {
	const topic, untilDue = "expiring", 6 * time.Second
	full := pick(r.random, r.cluster, []*node{pick(r.random, r.cluster...)})
	expires := pick(r.random, true, false)
	created := time.Now()
	r.createOnAllDisks(topic)
	if expires {
		r.alterTopic(topic, fmt.Sprint("retention.ms=", (time.Since(created)+untilDue).Milliseconds()))
	}
	r.withFullDisks(full, func() {
		stopFilling := r.background(func(ctx context.Context) {
			var programs errgroup.Group
			for _, n := range full {
				programs.Go(func() error { return n.disk.KeepFull(ctx) })
			}
			if err := programs.Wait(); err != nil {
				r.t.Error(err)
			}
		})
		meanwhile, cancel := context.WithTimeout(r.Context(), untilDue)
		defer cancel()
		r.logf("the last change of metadata: %v", r.changeMetadata(meanwhile, topic))
		if !expires {
			r.freeByOperator(topic)
		}
		r.awaitFreed(topic)
		stopFilling()
		for _, n := range full {
			n.disk.RemoveFiller()
		}
	})
}

// fillWithLogs lets a producer fill small disks. The deletion alone must bring the service back.
func (r *run) fillWithLogs() {
	const topic = "growing"
	r.createOnAllDisks(topic)
	r.withFullDisks(r.cluster, func() {
		for _, n := range r.cluster {
			n.disk.Shrink(fillingBytes * 2 / 3)
		}
		stop := r.background(func(ctx context.Context) {
			for rig.Sleep(ctx, 100*time.Millisecond) {
				r.logf("the producer that fills the disks has ended: %v", r.produceBulk(ctx, topic, r.nodes, fillingBytes))
			}
		})
		r.await("a disk fills", func(ctx context.Context) error {
			saysFull := func(n *node) bool {
				series, err := n.scrape(ctx)
				return err == nil && series[fmt.Sprintf("quire_dir_full{dir=%q}", n.disk.Dir)] == 1
			}
			return unless(slices.ContainsFunc(r.cluster, saysFull), "no node says so")
		})
		r.hold(3 * time.Second)
		stop()
		r.freeByOperator(topic)
		r.awaitFreed(topic)
	})
	for _, n := range r.cluster {
		n.disk.RemoveFiller()
	}
}

// withFullDisks runs a step that fills disks and frees them, and returns when the service is back.
func (r *run) withFullDisks(full []*node, step func()) {
	r.logf("%d of %d disks fill, the first on %s", len(full), r.nodes, full[0].name())
	r.explain(excuse{guards: ofFullDisk, against: full}, func() {
		if len(full) == 1 && r.replicas > 1 { // the other nodes can take all writes
			step()
		} else {
			r.outage(step)
		}
		r.awaitInSync()
		r.awaitService()
	})
}

func (r *run) awaitFreed(topic string) { r.awaitStoredAtMost(diskIsFreed, topic, fillingBytes/8) }

const diskIsFreed = "a full disk is freed"

func (r *run) freeByOperator(topic string) {
	way := pick(r.random, "retention.ms", "DeleteRecords", "DeleteTopics")
	r.logf("the operator uses %s", way)
	r.administer(diskIsFreed, func(ctx context.Context, admin *kadm.Client) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		switch way {
		case "DeleteRecords":
			return deleteAllRecords(ctx, admin, topic)
		case "DeleteTopics":
			_, err := admin.DeleteTopic(ctx, topic)
			return ignore(err, kerr.UnknownTopicOrPartition)
		default:
			return alterationError(admin.AlterTopicConfigs(ctx, alterations("retention.ms=1"), topic))
		}
	})
}
