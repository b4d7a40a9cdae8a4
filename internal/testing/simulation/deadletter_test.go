package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

const deadLetterTopic = "dlq.t"

// openDeadLetterQueue creates t, and a share group on it that copies the records that it gives up to deadLetterTopic.
func (c *cluster) openDeadLetterQueue(source, letters []int32) {
	resp, err := (&kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "metadata.version", MaxVersionLevel: 31, UpgradeType: 1}, {Feature: metadata.ShareVersion, MaxVersionLevel: 2, UpgradeType: 1},
	}}).RequestWith(c.t.Context(), c.anyBroker())
	c.must(err)
	c.must(failure(resp.ErrorCode, resp.ErrorMessage))
	c.must(c.create("t", source))
	c.must(c.create(deadLetterTopic, letters, "errors.deadletterqueue.group.enable=true"))
	c.must(c.configure(kmsg.ConfigResourceTypeGroupConfig, "queue", "errors.deadletterqueue.topic.name", deadLetterTopic))
	c.must(c.configure(kmsg.ConfigResourceTypeGroupConfig, "queue", "errors.deadletterqueue.copy.record.enable", "true"))
	c.must(c.configure(kmsg.ConfigResourceTypeGroupConfig, "queue", "share.delivery.count.limit", "2"))
	c.joinQueue()
}

// withoutLetter returns the first of the jobs that has no dead letter, or nil.
func (c *cluster) withoutLetter(jobs []stored) *stored {
	letters := map[string]bool{}
	for _, l := range c.converged(deadLetterTopic) {
		letters[l.value] = true
	}
	if i := slices.IndexFunc(jobs, func(job stored) bool { return !letters[job.value] }); i >= 0 {
		return &jobs[i]
	}
	return nil
}

// giveUpJobs writes jobs, and rejects them or releases them until the delivery limit. Each job whose rejection was confirmed,
// or that the group has left behind, must get a dead letter, although the consumer is gone by then.
func (w *workload) giveUpJobs() func() {
	s, rejected := &shareConsumer{c: w.cluster, id: "gives up"}, map[int64]bool{}
	defer s.disconnect()
	for turn, held := 0, []int64(nil); w.pause(50); turn++ {
		if turn%4 < 3 {
			w.produce(w.leader("t"), "t", plain, fmt.Sprint("job ", turn))
		}
		kind := sharepartition.Reject
		if turn%8 > 5 {
			kind = sharepartition.Release
		}
		next, confirmed := s.exchange(4, kind, held...)
		for _, o := range held {
			rejected[o] = rejected[o] || confirmed && kind == sharepartition.Reject
		}
		held = next
	}
	return func() {
		var start int64
		w.await("the share group's start offset is known", func() bool {
			start, _ = w.queueProgress()
			return start >= 0
		})
		jobs := slices.DeleteFunc(w.converged("t"), func(job stored) bool { return job.offset >= start && !rejected[job.offset] })
		for began := time.Now(); w.withoutLetter(jobs) != nil; time.Sleep(time.Second) {
			if time.Since(began) > time.Minute {
				w.violation("%+v was given up, and has no dead letter", *w.withoutLetter(jobs))
			}
		}
		if len(jobs) == 0 {
			w.violation("the share group gave up no job")
		}
	}
}

// jobsEnd returns the end offset of t, or 0 if the seed has no such topic.
func (c *cluster) jobsEnd() (end int64) {
	if c.image().Topic("t") == nil {
		return 0
	}
	c.await("t has an end offset", func() bool {
		var err error
		end, err = c.latest(c.leader("t"), "t")
		return err == nil
	})
	return end
}

// watchForLostJobs precedes a fault that may lose acknowledged records. The share state may survive it, and ask for their dead letters.
// The result allows dead letters without a copy, but only if jobs were lost, and if no copy was missing before the fault.
func (c *cluster) watchForLostJobs() (afterwards func()) {
	end, firedBefore := c.jobsEnd(), guardtest.Fired(c.t, guard.DeadLetterLoss) > 0
	return func() {
		if !firedBefore && c.jobsEnd() < end {
			guardtest.Expect(c.t, guard.DeadLetterLoss)
		}
	}
}

func TestDeadLettersOutliveTheLeaderAndTheConsumer(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(4, shareSettings...)
		c.openDeadLetterQueue([]int32{1, 2, 3}, []int32{4})
		c.put("a", "b")
		s := &shareConsumer{c: c, id: "m"}
		held, _ := s.exchange(2, 0)
		c.stop(4)
		if _, confirmed := s.exchange(0, sharepartition.Reject, held...); !confirmed || len(held) != 2 {
			c.t.Fatalf("the rejection of %v is not confirmed", held)
		}
		s.disconnect()
		time.Sleep(time.Minute)
		c.shows(1, "/metrics", "quire_share_dead_letters_waiting 2", `quire_findings{kind="dead_letters"} 1`)
		if _, lag := c.queueProgress(); lag != 2 {
			c.t.Errorf("the lag is %d while the dead letters wait", lag)
		}
		c.kill(1)
		c.await("another broker leads", func() bool { return c.leader("t") > 1 })
		c.heal()
		c.await("the records are archived", c.queueIsDrained)
		if job := c.withoutLetter(c.converged("t")); job != nil {
			c.t.Errorf("SAFETY: %+v has no dead letter", *job)
		}
	})
}

// expectLetters waits for dead letters, and compares their values. A new leader may repeat them.
func (c *cluster) expectLetters(want ...string) {
	c.t.Helper()
	c.await("the dead letters are written", func() bool { return len(c.converged(deadLetterTopic)) >= len(want) })
	var got []string
	for _, l := range c.converged(deadLetterTopic)[:len(want)] {
		got = append(got, l.value)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("SAFETY: the dead letters have the values %.10q, want %.10q", got, want)
	}
}

// rejectDamaged rejects two records, of which the first is damaged on broker 1, its leader, some time after its delivery.
func (c *cluster) rejectDamaged(after time.Duration) (values []string) {
	values = []string{strings.Repeat("a", 2*inValue), "b"}
	c.put(values...)
	s := &shareConsumer{c: c, id: "m"}
	defer s.disconnect()
	held, _ := s.exchange(2, 0)
	time.Sleep(after)
	c.rot(1, inValue)
	if _, confirmed := s.exchange(0, sharepartition.Reject, held...); !confirmed || len(held) != 2 {
		c.t.Fatalf("the rejection of %v is not confirmed", held)
	}
	return values
}

// The log verifies an older batch when it is read, and trusts a recent one.
func TestADeadLetterWaitsForTheRepairOfItsRecord(t *testing.T) {
	for _, age := range []time.Duration{0, 20 * time.Second} {
		t.Run(age.String(), func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				c.launch(3, shareSettings...)
				c.openDeadLetterQueue([]int32{1, 2, 3}, []int32{2, 3})
				c.expectLetters(c.rejectDamaged(age)...)
			})
		})
	}
}

func TestADeadLetterDoesNotWaitForARecordThatNoReplicaHas(t *testing.T) {
	guardtest.Require(t, guard.DeadLetterLoss, guard.LossReport)
	simulate(t, 1, func(c *cluster) {
		c.launch(3, append(shareSettings, "min.insync.replicas=1")...)
		c.openDeadLetterQueue([]int32{1}, []int32{2, 3})
		c.rejectDamaged(20 * time.Second)
		c.expectLetters("", "b")
		c.await("the records are archived", c.queueIsDrained)
		time.Sleep(10 * time.Second) // the findings are cached
		c.shows(1, "/health", "offset 0 of t-0: the partition has lost records")
	})
}

// Without fsync, the share state can outlast the records that it describes.
func TestDeadLettersOfRecordsThatAPowerCutTookNameTheLoss(t *testing.T) {
	guardtest.Expect(t, guardtest.LostWrites...)
	simulate(t, 1, func(c *cluster) {
		source := []int32{1, 2, 3}
		flush := func(topic string) {
			for _, id := range source {
				if p := c.replica(id, topic); p != nil {
					c.must(p.Log().Flush())
				}
			}
		}
		c.launch(4, shareSettings...)
		c.openDeadLetterQueue(source, []int32{4})
		c.stop(4)
		c.put("a")
		flush("t")
		c.put("b", "c")
		s := &shareConsumer{c: c, id: "m"}
		held, _ := s.exchange(3, 0)
		if _, confirmed := s.exchange(0, sharepartition.Reject, held...); !confirmed || len(held) != 3 {
			c.t.Fatalf("the rejection of %v is not confirmed", held)
		}
		s.disconnect()
		flush(coordinator.ShareStateTopic)
		flush(coordinator.OffsetsTopic)
		excuseLostJobs := c.watchForLostJobs()
		for _, id := range source {
			c.hosts[id].fs = c.hosts[id].fs.Synced()
		}
		c.kill(source...)
		c.heal()
		excuseLostJobs()
		leader := c.leader("t")
		c.expectLetters("a", "", "")
		time.Sleep(10 * time.Second) // the findings are cached
		c.shows(leader, "/health", "offset 2 of t-0: the partition has lost records")
	})
}

// A group that is deleted and created again can have the same state epoch, so the share coordinator does not fence its old state.
func TestWaitingDeadLettersDoNotMoveANewGroup(t *testing.T) {
	for _, consumes := range []bool{false, true} {
		t.Run(fmt.Sprint("consumes meanwhile: ", consumes), func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				c.launch(4, shareSettings...)
				c.openDeadLetterQueue([]int32{1, 2, 3}, []int32{4})
				c.put("a", "b")
				c.stop(4)
				recreate := func() {
					c.await("the group is empty and deleted", func() bool {
						resp, err := (&kmsg.DeleteGroupsRequest{Groups: []string{"queue"}}).RequestWith(c.t.Context(), route{c, c.leader(coordinator.OffsetsTopic)})
						return err == nil && resp.Groups[0].ErrorCode == 0
					})
					resp, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "queue", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
						{Topic: "t", Partitions: make([]kmsg.AlterShareGroupOffsetsRequestTopicPartition, 1)},
					}}).RequestWith(c.t.Context(), route{c, c.leader(coordinator.OffsetsTopic)})
					c.must(err)
					c.must(failure(resp.ErrorCode, resp.ErrorMessage))
				}
				s := &shareConsumer{c: c, id: "m"}
				defer s.disconnect()
				getsBoth := func() {
					if held, _ := s.exchange(2, 0); len(held) != 2 {
						c.t.Fatalf("SAFETY: a group that starts at 0 gets the offsets %v", held)
					}
				}
				time.Sleep(time.Minute) // the first member expires
				recreate()
				getsBoth()
				s.exchange(0, sharepartition.Reject, 0, 1)
				s.disconnect()
				recreate()
				if !consumes {
					c.heal()
					time.Sleep(time.Minute)
				}
				getsBoth()
			})
		})
	}
}

func TestForbiddenDeadLettersAreReported(t *testing.T) {
	golden.SkipIfShort(t)
	golden.LeaveToCI(t)
	guardtest.Require(t, guard.DeadLetterLoss)
	for _, leader := range []int32{1, 2} { // 1 also leads the source
		t.Run(fmt.Sprint("leader ", leader), func(t *testing.T) { forbidDeadLetters(t, leader) })
	}
}

func forbidDeadLetters(t *testing.T, leader int32) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1 // several would need super users to elect a leader
		c.launch(3, append(shareSettings, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")...)
		c.openDeadLetterQueue([]int32{1, 2, 3}, []int32{leader, 3})
		resp, err := (&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: deadLetterTopic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: "User:*", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}).RequestWith(c.t.Context(), c.anyBroker())
		c.must(err)
		c.must(failure(resp.Results[0].ErrorCode, resp.Results[0].ErrorMessage))
		c.await("all brokers have the ACL", c.healthy)
		c.put("a", "b")
		s := &shareConsumer{c: c, id: "m"}
		defer s.disconnect()
		held, _ := s.exchange(2, 0)
		s.exchange(0, sharepartition.Reject, held...)
		c.await("the records are archived", c.queueIsDrained)
		c.shows(1, "/metrics", `quire_share_dead_letters_total{group="queue",outcome="dropped"} 2`, `quire_findings{kind="dead_letters"} 1`)
	})
}
