package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// combined runs a test on three combined nodes whose topic t has one record.
func combined(t *testing.T, test func(*cluster), settings ...string) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3, settings...)
		c.must(c.create("t", []int32{1, 2, 3}))
		c.put("x")
		test(c)
	})
}

func (c *cluster) expectVoters(want ...int32) {
	c.t.Helper()
	c.await(fmt.Sprint("all nodes know the voters ", want), func() bool {
		return !slices.ContainsFunc(c.ids(), func(id int32) bool { return !slices.Equal(c.node(id).Quorum().Voters.IDs(), want) })
	})
}

// The clock is simulated, so these limits test the timers and not the machine.
func TestFailoverTimers(t *testing.T) {
	for name, fault := range map[string]struct {
		do    func(*cluster, ...int32)
		limit time.Duration
	}{"kill": {(*cluster).kill, 600 * time.Millisecond}, "silent host": {(*cluster).cutPower, 2 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			combined(t, func(c *cluster) {
				var took []time.Duration
				for i := range 9 {
					id, topic := c.controller(), fmt.Sprint("t", i)
					c.must(c.create(topic, []int32{id, id%3 + 1, (id+1)%3 + 1}))
					time.Sleep(time.Second)
					fault.do(c, id)
					took = append(took, c.await("a write succeeds", func() bool {
						return c.leader(topic) != id && errorOf(c.produce(c.leader(topic), topic, plain, "x")) == nil
					}))
					c.heal()
				}
				if slices.Sort(took); took[len(took)/2] > fault.limit {
					c.t.Errorf("failovers took %v, want a median of at most %v", took, fault.limit)
				}
			})
		})
	}
}

func TestShortFaultsMoveNoLeader(t *testing.T) {
	combined(t, func(c *cluster) {
		for _, id := range c.ids() {
			time.Sleep(2 * time.Second)
			c.net.reset(id)
			time.Sleep(2 * time.Second)
			thaw := c.net.freeze(id)
			time.Sleep(time.Second)
			thaw()
		}
		if p := c.partition("t"); p.PartitionEpoch != 0 {
			c.t.Errorf("the partition changed: %+v", p)
		}
	})
}

func TestControllerOutageMovesNoLeader(t *testing.T) {
	for name, groups := range map[string][][]int32{"together": {{A, B, C}}, "in turn": {{A}, {B}, {C}}} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				time.Sleep(time.Second)
				var releases []func()
				for _, brokers := range groups {
					releases = append(releases, c.net.hold(func(p packet) bool { return p.to == 1 && slices.Contains(brokers, p.from) }))
					c.net.reset(1)
					time.Sleep(time.Second)
				}
				for _, release := range releases {
					time.Sleep(500 * time.Millisecond)
					release()
				}
				if time.Sleep(10 * time.Second); c.partition("t").PartitionEpoch != 0 {
					c.t.Errorf("LIVENESS: the partition changed: %+v", c.partition("t"))
				}
			})
		})
	}
}

func TestSingleNodeGrowsAndShrinks(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.add(1, "controller.quorum.voters=", "min.insync.replicas=1")
		c.start(1)
		c.must(c.create("t", []int32{1}))
		c.put("x")
		c.stop(1)

		c.hosts[1].properties["controller.quorum.voters"] = "1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093"
		c.refused(1, "Editing controller.quorum.voters can lose metadata", "add-controller")

		const bootstrap = "10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093"
		maps.Copy(c.hosts[1].properties, map[string]string{"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": bootstrap})
		for _, id := range []int32{2, 3} {
			c.add(id, "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+bootstrap)
		}
		c.start(1, 2)
		c.expectError(c.addVoter(2), kerr.UnsupportedVersion)
		c.must(c.upgradeKRaft())
		c.expectError(c.addVoter(3), kerr.RequestTimedOut)
		c.heal()
		time.Sleep(2 * time.Second)
		c.shows(1, "/health", "are observers")
		c.must(errors.Join(c.addVoter(2), c.addVoter(3), c.reassign("t", 1, 2, 3)))
		c.expectError(c.addVoter(3), kerr.DuplicateVoter)
		c.expectVoters(1, 2, 3)
		c.heal()
		c.kill(1)
		c.awaitISR(2, 2, 3)
		c.put("y")
		time.Sleep(4 * time.Second)
		c.expectError(c.removeVoter(3, c.directory(3)), kerr.InvalidRequest)
		c.expect("x", "y")

		for range 2 {
			c.must(c.removeVoter(c.controller(), c.directory(c.controller())))
		}
		c.expectVoters(c.controller())
		c.kill(1, 2, 3)
		c.expect("x", "y")
	})
}

// A change is committed by voters 1 and 2. Then 2 is wiped and 1 stops. 2 and 3 are a majority that lacks the change.
func TestWipedVoterElectsNoStaleLeader(t *testing.T) {
	for _, dynamic := range []bool{false, true} {
		t.Run(fmt.Sprint("dynamic=", dynamic), func(t *testing.T) {
			combined(t, func(c *cluster) {
				if dynamic {
					c.must(c.upgradeKRaft())
				}
				c.stop(3)
				c.must(c.create("late", nil))
				c.kill(2)
				c.stop(1)
				c.wipe(2)
				c.boot(3)
				c.refused(2, "no leader", "voters")
				c.refused(3, "no leader")
				c.expect("x")
				if c.image().Topic("late") == nil {
					c.t.Error("SAFETY: an acknowledged topic is gone")
				}
			}, "initial.broker.registration.timeout.ms=15000")
		})
	}
}

func TestWipedMajorityFoundsNoSecondCluster(t *testing.T) {
	combined(t, func(c *cluster) {
		c.kill(1, 2)
		c.wipe(1)
		c.wipe(2)
		c.expect("x")
	})
}

func TestMajorityFoundsACluster(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(2)
		c.must(c.create("t", []int32{1, 2}))
		c.add(3)
		c.heal()
	})
}

func TestLostMajorityStillServesReads(t *testing.T) {
	combined(t, func(c *cluster) {
		c.kill(2, 3)
		time.Sleep(5 * time.Second)
		if offset, err := c.latest(1, "t"); offset != 1 || err != nil {
			c.t.Errorf("latest offset %d, %v", offset, err)
		}
		req := &kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("t")}}}
		resp, err := c.hosts[1].clients.Load().Request(c.t.Context(), address(1, brokerPort), req)
		c.must(err)
		answer := resp.(*kmsg.DeleteTopicsResponse).Topics[0]
		if err := failure(answer.ErrorCode, answer.ErrorMessage); !errors.Is(err, kerr.RequestTimedOut) || !strings.Contains(err.Error(), "start a majority") {
			c.t.Errorf("DeleteTopics: %v", err)
		}
		c.expect("x")
	})
}

func TestIsolatedLeaderRefusesWrites(t *testing.T) {
	guardtest.Require(t, guard.Fence, guard.SelfDemotion, guard.DisconnectClients)
	combined(t, func(c *cluster) {
		c.stop(1) // so that another node is the controller throughout
		c.heal()
		c.awaitISR(1, 1, 2, 3)
		release := c.net.isolate(1)
		c.awaitISR(2, 2, 3)
		c.expectError(errorOf(c.produce(1, "t", acksOne, "lost")), kerr.NotLeaderForPartition)
		c.expectError(errorOf(c.latest(1, "t")), kerr.OffsetNotAvailable)
		c.put("y")

		// Heartbeats get through before the metadata does. A consumer of the new leader must not be told to reset.
		inform := c.net.hold(func(p packet) bool {
			return p.to == 1 && (p.key == kmsg.Key(private.RaftKey) || p.key == kmsg.Fetch && p.response)
		})
		release()
		time.Sleep(5 * time.Second)
		c.expectError(errorOf(c.fetch(1, "t", 2, nil)), kerr.NotLeaderForPartition)
		inform()
		c.expect("x", "y")
	}, "leader.imbalance.check.interval.seconds=1")
}

func TestMisconfiguredNodesAreRefused(t *testing.T) {
	combined(t, func(c *cluster) {
		c.add(4)
		c.start(4)
		c.add(5, "node.id=4", "initial.broker.registration.timeout.ms=12000")
		c.refused(5, "another running broker has this node.id")
		delete(c.hosts, 5)

		for _, id := range []int32{3, 4} {
			c.stop(id)
			own := c.hosts[id].fs
			c.hosts[id].fs = vfs.NewMem()
			if id == 3 { // broker 4 holds no replica, so it may join again
				c.refused(id, "not formatted", "kafka-storage format")
			}
			c.must(node.Format(c.hosts[id].fs, "data", kmeta.UUID{1}.String(), id))
			c.refused(id, "belongs to another cluster", "cluster id")
			c.hosts[id].fs = own
		}
		c.expect("x")
	})
}

func TestNodeWithFailedMetadataLogStops(t *testing.T) {
	guardtest.Require(t, guard.LogOffline, guard.SelfStop)
	combined(t, func(c *cluster) {
		c.hosts[1].fs.FailNth(1, syscall.EIO, func(op, name string) bool { return op == "sync" && strings.Contains(name, "__cluster_metadata") })
		c.must(c.create("u", nil))
		<-c.node(1).Done()
		c.expectError(c.node(1).Close(c.t.Context()), syscall.EIO)
		c.awaitISR(2, 2, 3)
		c.kill(1)
		c.expect("x")
	})
}

func TestNodesLogInAtEachOther(t *testing.T) {
	const jaas = `.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="n" password="%s" user_n="secret";`
	settings := func(password string) []string {
		return []string{"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
			"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "initial.broker.registration.timeout.ms=5000",
			fmt.Sprintf("listener.name.plaintext"+jaas, password), fmt.Sprintf("listener.name.controller"+jaas, password)}
	}
	simulate(t, 1, func(c *cluster) {
		c.dialer.SASL = saslplain.Auth{User: "n", Pass: "secret"}.AsMechanism()
		c.launch(3, settings("secret")...)
		c.must(c.create("t", nil))
		c.put("x")
		c.expect("x")
		c.add(4, settings("wrong")...)
		c.refused(4, "SASL_AUTHENTICATION_FAILED")
	})
}

func TestStandaloneFormatFoundsNoSecondCluster(t *testing.T) {
	combined(t, func(c *cluster) {
		c.kill(3)
		c.add(3, "controller.quorum.voters=", "controller.quorum.bootstrap.servers=10.0.0.1:9093,10.0.0.3:9093")
		voters := &kmeta.KRaftVoters{Voters: []kmeta.QuorumVoter{{VoterID: 3, VoterDirectoryID: c.directory(3)}}}
		file, err := (&metadata.Snapshot{KRaftVersion: &kmeta.KRaftVersion{KRaftVersion: 1}, Voters: voters}).AppendTo(nil, 0)
		const dir = "data/__cluster_metadata-0/"
		c.must(errors.Join(err, c.hosts[3].fs.MkdirAll(dir, 0o755), vfs.WriteFile(c.hosts[3].fs, dir+metalog.SnapshotID{}.Name(), file)))
		c.refused(3, "already runs at 10.0.0.1:9093", "--no-initial-controllers")
	})
}

// A node without partitions of its own must not cut its metadata log either: the brokers would drop theirs.
func TestLoneControllerRefusesDamagedMetadata(t *testing.T) {
	for how, cause := range map[string]string{"stop": "cleanly", "kill": "batch follows"} {
		scenario(t, func(c *cluster) {
			map[string]func(...int32){"stop": c.stop, "kill": c.kill}[how](1)
			c.damage(1, "__cluster_metadata-0", ".log", func(data []byte) []byte { data[200]++; return data })
			c.refused(1, "corrupt", cause)
		})
	}
}

// Brokers stay with a controller for as long as it answers as the leader, and the next one would fence them all.
func TestBrokersLeaveAControllerWithAHungDisk(t *testing.T) {
	write := func(c *cluster, _ int32) {
		_ = c.configureVia(route{c, 4}, kmsg.ConfigResourceType(metadata.GroupResource), "g", "consumer.session.timeout.ms", "50000") // it may time out
	}
	for name, meanwhile := range map[string]func(c *cluster, controller int32){
		"idle":    func(*cluster, int32) {},
		"writing": write,
		"writing and cut from the voters": func(c *cluster, id int32) {
			c.net.hold(func(p packet) bool { return p.key == kmsg.Key(private.RaftKey) && (p.from == id || p.to == id) })
			write(c, id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				for id := int32(1); id <= 3; id++ {
					c.add(id, "process.roles=controller")
				}
				c.add(4)
				c.heal()
				time.Sleep(2 * time.Second)
				old, began := c.controller(), time.Now()
				defer c.slowDown(time.Minute, old)()
				meanwhile(c, old)
				for ; time.Since(began) < serveWithin; time.Sleep(100 * time.Millisecond) {
					if c.image().Broker(4).Fenced {
						c.t.Fatal("the broker was fenced")
					}
				}
				if leader := c.node(4).Quorum().Leader; leader == old || leader != c.controller() {
					c.t.Fatalf("the broker follows controller %d; %d has a hung disk, and %d leads", leader, old, c.controller())
				}
				describe := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
					{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}},
				}}
				ctx, cancel := context.WithTimeout(c.t.Context(), yieldWithin)
				defer cancel()
				if _, err := c.hosts[old].clients.Load().Request(ctx, address(old, controllerPort), describe); err != nil {
					c.t.Fatalf("DescribeQuorum waits for the hung disk: %v", err)
				}
			})
		})
	}
}

// With long round trips, the two remaining voters often time out before either hears of the other.
func TestNoSplitVoteOnASlowNetwork(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.net.setRoundTrip(300 * time.Millisecond)
		for range 12 {
			c.heal()
			time.Sleep(3 * time.Second)
			id := c.controller()
			before, thaw := c.node(id).Quorum().Epoch, c.net.freeze(id)
			took := c.await("another voter leads", func() bool { return c.controller() > 0 && c.controller() != id })
			if epoch := c.node(c.controller()).Quorum().Epoch; epoch != before+1 {
				c.t.Errorf("LIVENESS: an election took %v, and from epoch %d to %d", took, before, epoch)
			}
			thaw()
		}
	})
}

func TestBrokersLearnThatTheNodeOfTheOnlyControllerHasStopped(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(3)
		c.heal()
		time.Sleep(100 * time.Millisecond)
		// The fetch that is already waiting brings the start of the shutdown. The one for its end comes late.
		release := c.net.hold(func(p packet) bool { return p.from == 3 && p.port == controllerPort && p.key == kmsg.Fetch })
		time.AfterFunc(300*time.Millisecond, release)
		c.stop(1)
		time.Sleep(time.Second)
		for _, id := range []int32{2, 3} {
			if !c.node(id).Image().Broker(1).Fenced {
				c.t.Errorf("broker %d still names broker 1 to its clients", id)
			}
		}
	})
}

func TestTheNodeOfTheOnlyControllerWaitsOnceForABrokerThatIsBehind(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(3)
		c.heal()
		release := c.net.hold(func(p packet) bool { return p.from == 3 && p.port == controllerPort && p.key == kmsg.Fetch })
		defer release()
		time.Sleep(time.Second) // the fetch that was already waiting ends
		began := time.Now()
		c.stop(1)
		if took := time.Since(began); took < 2*time.Second || took > 3*time.Second {
			c.t.Errorf("the stop took %v, and one wait for a broker takes 2s", took)
		}
	})
}
