package simulation

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// kafkaController answers on a host's controller port as Kafka does: it lists Vote, and says that it leads epoch 100.
func (c *cluster) kafkaController(id int32) (stop func()) {
	l, err := c.net.listen("tcp", address(id, controllerPort))
	c.must(err)
	server := wire.NewServer([]wire.API{
		{Key: kmsg.ApiVersions.Int16(), Handle: func(context.Context, *wire.Request) wire.Response {
			return wire.Reply(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{
				{ApiKey: kmsg.ApiVersions.Int16()}, {ApiKey: kmsg.Vote.Int16()}, {ApiKey: kmsg.Fetch.Int16(), MaxVersion: 17},
			}})
		}},
		{Key: kmsg.Fetch.Int16(), Max: 17, Handle: func(context.Context, *wire.Request) wire.Response {
			p := kmsg.NewFetchResponseTopicPartition()
			p.ErrorCode, p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = kerr.FencedLeaderEpoch.Code, id, 100
			return wire.Reply(&kmsg.FetchResponse{Version: 17, Topics: []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{p}}}})
		}},
	}, wire.Limits{RequestBytesMax: 1 << 20}, c.log)
	go server.Serve(wire.Listener{Name: "CONTROLLER", Listener: l})
	return func() { c.must(server.Shutdown(context.Background())) }
}

// files lists the names and contents below a directory.
func (c *cluster) files(id int32, dir string) (all []string) {
	entries, err := c.hosts[id].fs.ReadDir(dir)
	c.must(err)
	for _, e := range entries {
		if name := path.Join(dir, e.Name()); e.IsDir() {
			all = append(all, c.files(id, name)...)
		} else {
			data, err := vfs.ReadFile(c.hosts[id].fs, name)
			c.must(err)
			all = append(all, name, string(data))
		}
	}
	return all
}

func (c *cluster) refusedUnchanged(id int32, words ...string) {
	c.t.Helper()
	before := c.files(id, "data")
	if c.refused(id, words...); !slices.Equal(c.files(id, "data"), before) {
		c.t.Errorf("the start that was refused with %q changed the directory", words)
	}
}

func TestMixedQuorumIsRefused(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.stop(1, 2, 3)
		c.boot(1)
		time.Sleep(time.Second)
		defer c.kafkaController(3)()
		c.refused(1, "10.0.0.3:9093", "cannot share a quorum")
		c.refusedUnchanged(2, "10.0.0.3:9093", "cannot share a quorum")
	})
}

func TestSilentKafkaControllerDoesNotIsolate(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		stop := c.kafkaController(1)
		pinger := liveness.NewPinger(liveness.PingerOptions{Dialer: c.dialer, BrokerID: 4, Incarnation: kmeta.RandomUUID()})
		defer pinger.Close()
		pinger.SetVoters([]peer.Target{{Node: 1, Address: address(1, controllerPort)}}, 1)
		time.Sleep(time.Second)
		silence := func(when string) {
			defer c.net.freeze(1)()
			if time.Sleep(5 * time.Second); pinger.Isolated() {
				c.t.Errorf("the broker counts as isolated %s", when)
			}
		}
		silence("while the controller pauses")
		stop()
		time.Sleep(5 * time.Second) // connections are refused
		silence("while the controller's host is down")
		c.voters = 1
		c.launch(1)
		c.await("a Quire controller says that the broker is fenced", pinger.Isolated)
	})
}

func TestBadDirectoryIsRefusedUnchanged(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(2)
		c.stop(2)
		fs := c.hosts[2].fs
		meta, err := vfs.ReadFile(fs, "data/meta.properties")
		c.must(err)
		c.must(vfs.WriteFile(fs, "data/meta.properties", []byte(strings.Replace(string(meta), clusterID, kmeta.RandomUUID().String(), 1))))
		c.refusedUnchanged(2, "belongs to another cluster")

		const dir = "data/__cluster_metadata-0/"
		c.must(vfs.WriteFile(fs, dir+"quorum-state", []byte("{")))
		c.refusedUnchanged(2, "quorum-state is damaged")

		for _, feature := range []string{metadata.MetadataVersion, metadata.TransactionVersion, "future.version"} {
			newer := metadata.Snapshot{Records: append(metadata.BootstrapRecords(), &kmeta.FeatureLevelRecord{Name: feature, FeatureLevel: 99})}
			data, err := newer.AppendTo(nil, 0)
			c.must(err)
			c.must(vfs.WriteFile(fs, dir+metalog.SnapshotID{End: 1000, Epoch: 1}.Name(), data))
			c.refusedUnchanged(2, feature, "a newer Kafka")
		}
	})
}

func TestCordonedDirectories(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(1, "log.dirs=a,b", "cordoned.log.dirs=a")
		expect := func(dir string) {
			for i := range 4 {
				topic := fmt.Sprint(dir, i)
				if c.must(c.create(topic, []int32{1})); path.Dir(c.replica(1, topic).Log().Dir()) != dir {
					c.t.Errorf("topic %s is not in %s", topic, dir)
				}
			}
		}
		cordon := func(dirs string) error {
			return c.configure(kmsg.ConfigResourceTypeBroker, "1", "cordoned.log.dirs", dirs)
		}
		expect("b")
		c.must(cordon("b"))
		expect("a")
		c.expectError(cordon("c"), kerr.InvalidRequest)
		c.must(cordon("*"))
		c.await("both are cordoned", func() bool { return len(c.image().Broker(1).CordonedDirectories) == 2 })
		c.must(cordon(""))
		c.await("none is cordoned", func() bool { return len(c.image().Broker(1).CordonedDirectories) == 0 })
	})
}

func TestABrokerKnowsItsCordonsBeforeTheController(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(2, "log.dirs=a,b")
		c.heal()
		defer c.net.hold(func(p packet) bool { return p.from == 2 && p.key == kmsg.BrokerHeartbeat })()
		for _, step := range [][2]string{{"a", "[true false]"}, {"b", "[false true]"}, {"*", "[true true]"}} {
			dirs, want := step[0], step[1]
			c.must(c.configure(kmsg.ConfigResourceTypeBroker, "2", "cordoned.log.dirs", dirs))
			c.await("the broker has the config", func() bool {
				return c.hosts[2].node.Load().Image().Configs(metadata.BrokerResource, "2")["cordoned.log.dirs"] == dirs
			})
			synctest.Wait()
			resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(c.t.Context(), route{c, 2})
			c.must(err)
			if got := fmt.Sprint([]bool{resp.Dirs[0].IsCordoned, resp.Dirs[1].IsCordoned}); got != want {
				c.t.Errorf("DescribeLogDirs shows %s with cordoned.log.dirs=%s", got, dirs)
			}
		}
	})
}

func TestControllersJoinByThemselves(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(1, "controller.quorum.voters=")
		c.must(c.upgradeKRaft())
		for _, id := range []int32{2, 3, 3} { // the last has a new disk
			if c.hosts[id] != nil {
				c.stop(id)
			}
			c.add(id, "process.roles=controller", "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+address(1, controllerPort), "controller.quorum.auto.join.enable=true")
			c.start(id)
			c.await("it votes", func() bool {
				return slices.ContainsFunc(c.node(id).Quorum().Voters.Members, func(v kmeta.QuorumVoter) bool { return v.VoterDirectoryID == c.directory(id) })
			})
		}
	})
}

func TestStartupTimeIsLimited(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.add(4, "server.max.startup.time.ms=500")
		c.refused(4, "server.max.startup.time.ms")
	})
}
