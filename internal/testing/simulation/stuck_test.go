package simulation

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/private"
)

// A habit is what an application does with a record. It returns false to drop the rest of the poll.
type habit func(context.Context, *kgo.Client, *kgo.Record) (goOn bool)

func commitsEach(ctx context.Context, client *kgo.Client, r *kgo.Record) bool {
	return client.CommitRecords(ctx, r) == nil
}

func neverCommits(context.Context, *kgo.Client, *kgo.Record) bool { return true }

// failsAt has one habit at an offset, and another elsewhere.
func failsAt(offset int64, fail, otherwise habit) habit {
	return func(ctx context.Context, client *kgo.Client, r *kgo.Record) bool {
		if r.Offset == offset {
			return fail(ctx, client, r)
		}
		return otherwise(ctx, client, r)
	}
}

func pauses(_ context.Context, client *kgo.Client, r *kgo.Record) bool {
	client.PauseFetchTopics(r.Topic)
	return false
}

func seeksBack(_ context.Context, client *kgo.Client, r *kgo.Record) bool {
	time.Sleep(5 * time.Second)
	client.SetOffsets(map[string]map[int32]kgo.EpochOffset{r.Topic: {r.Partition: {Epoch: -1, Offset: r.Offset}}})
	return false
}

func crashes(_ context.Context, client *kgo.Client, _ *kgo.Record) bool {
	client.Close()
	return false
}

// consume runs an application of t until ctx ends, and restarts it after a crash. Its group and its client have the same name.
func (c *cluster) consume(ctx context.Context, name string, h habit, options ...kgo.Opt) {
	options = append([]kgo.Opt{
		kgo.SeedBrokers(address(B, brokerPort)), kgo.Dialer(c.dialer.Dial), kgo.ClientID(name), kgo.ConsumerGroup(name),
		kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.DisableClientMetrics(),
	}, options...)
	for ctx.Err() == nil {
		client, err := kgo.NewClient(options...)
		if err != nil {
			c.t.Error(err)
			return
		}
		for fetches := client.PollFetches(ctx); ctx.Err() == nil && !fetches.IsClientClosed(); fetches = client.PollFetches(ctx) {
			for r := range fetches.RecordsAll() {
				if !h(ctx, client, r) {
					break
				}
			}
		}
		client.Close()
	}
}

// stuckGroups returns the cause and the offset by group.
func (c *cluster) stuckGroups(id int32) map[string]string {
	body, _, err := private.ReadAdminResponse(route{c, id}.Request(c.t.Context(), private.AdminRequest("/groups/lag", nil)))
	c.must(err)
	var answer struct{ Stuck []admin.Stuck }
	c.must(json.Unmarshal(body, &answer))
	found := map[string]string{}
	for _, s := range answer.Stuck {
		found[s.Group] = fmt.Sprint(s.Cause, " ", s.Offset)
	}
	return found
}

func TestOnlyStuckGroupsAreReported(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.createCoordinators()
		resp, err := (&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id", Name: new("healthy-throttled")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "consumer_byte_rate", Value: 1}},
		}}}).RequestWith(c.t.Context(), c.anyBroker())
		c.must(err)
		c.must(failure(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage))
		c.put("a", "b", "c", "d")

		ctx, stop := context.WithCancel(c.t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		run := func(name string, h habit, options ...kgo.Opt) {
			running.Go(func() { c.consume(ctx, name, h, options...) })
		}
		newProtocol := kgo.ServerSideBalancer()
		run("healthy", commitsEach)
		run("healthy-without-commits", neverCommits)
		run("healthy-with-one-commit", failsAt(0, commitsEach, neverCommits), newProtocol)
		run("healthy-from-latest", neverCommits, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		run("healthy-throttled", commitsEach)
		run("pauses", failsAt(2, pauses, commitsEach))
		run("pauses-at-once", failsAt(0, pauses, commitsEach), newProtocol)
		run("retries", failsAt(2, seeksBack, neverCommits))
		run("crashes", failsAt(1, crashes, commitsEach))

		flow := func(d time.Duration) (found map[string]string) {
			for range d / (10 * time.Second) {
				time.Sleep(10 * time.Second)
				c.put("more")
				found = c.stuckGroups(B)
				for name, verdict := range found {
					if strings.HasPrefix(name, "healthy") {
						c.t.Fatalf("group %s is reported: %s", name, verdict)
					}
				}
			}
			return found
		}
		expect := func(found, want map[string]string) {
			c.t.Helper()
			delete(found, "crashes") // it has no member for a moment in each round
			if !maps.Equal(found, want) {
				c.t.Fatalf("stuck are %v, want %v", found, want)
			}
		}
		expect(flow(90*time.Second), map[string]string{"pauses": "stopped 2", "pauses-at-once": "stopped 0", "retries": "retries 2"})
		c.await("the crash loop is reported", func() bool { return c.stuckGroups(C)["crashes"] == "retries 1" })
		c.shows(C, admin.ApplicationsPath, "group_stuck", `client \"retries\"`, "quire group reset retries --topic t:0 --to-offset 3")

		c.stop(A) // the leader, and the coordinator of some groups
		expect(flow(90*time.Second), map[string]string{"pauses": "paused 2", "retries": "retries 2"})
	})
}
