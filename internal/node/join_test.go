package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/certgen"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// A site is nodes on one simulated network and clock. Host n has the ports 900n and 910n.
type site struct {
	*testing.T
	network *memnet.Network
}

func onSite(t *testing.T, test func(s site)) {
	if underRaceDetector() { // see package onethread; the tests on the real clock keep their threads
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	}
	synctest.Test(t, func(t *testing.T) { test(site{t, &memnet.Network{}}) })
}

func underRaceDetector() bool {
	info, known := debug.ReadBuildInfo()
	return known && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func (s site) options(host int, disk vfs.FS, pairs ...string) Options {
	p := local(append([]string{
		"listeners", fmt.Sprintf("PLAINTEXT://127.0.0.1:900%d,CONTROLLER://127.0.0.1:910%[1]d", host),
		"controller.quorum.bootstrap.servers", "127.0.0.1:9101", "log.cleaner.dedupe.buffer.size", "2097152", "disk.reserve.bytes", "0",
	}, pairs...)...)
	return Options{FS: disk, Properties: p, Hooks: TestHooks{Network: s.network}, Log: slog.New(slog.NewTextHandler(s.Output(), nil)).With("host", host)}
}

func (s site) try(host int, disk vfs.FS, pairs ...string) (*Node, error) {
	n, err := Start(guardtest.Watch(context.Background(), s), s.options(host, disk, pairs...))
	if err == nil {
		s.Cleanup(n.Abort)
	}
	return n, err
}

func (s site) start(host int, pairs ...string) *Node {
	s.Helper()
	n, err := s.try(host, vfs.NewMem(), pairs...)
	must.Succeed(s, err)
	return n
}

// refused expects a start to fail without creating its directory.
func (s site) refused(host int, want string, pairs ...string) string {
	s.Helper()
	disk := vfs.NewMem()
	_, err := s.try(host, disk, pairs...)
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Fatalf("the start: %v; want an error with %q", err, want)
	}
	if _, err := disk.Stat("data"); !errors.Is(err, fs.ErrNotExist) {
		s.Errorf("the refused start left its directory behind: %v", err)
	}
	return err.Error()
}

func (s site) await(done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatal("the condition did not come to hold")
		}
	}
}

func TestNodesJoinAtOnceWithFreeIDs(t *testing.T) {
	onSite(t, func(s site) {
		var nodes [4]*Node
		var errs [4]error
		var starts sync.WaitGroup
		for i := range nodes {
			starts.Go(func() { nodes[i], errs[i] = s.try(i+2, vfs.NewMem(), "log.dirs", "a,b", "metadata.log.dir", "m") })
		}
		time.Sleep(20 * time.Second) // they wait for the cluster
		first := s.start(1)
		starts.Wait()
		must.Succeed(s, errors.Join(errs[:]...))
		var ids []int32
		for _, n := range nodes {
			if ids = append(ids, n.id); n.clusterID != first.clusterID {
				s.Errorf("node %d is in cluster %s, want %s", n.id, n.clusterID, first.clusterID)
			}
		}
		if slices.Sort(ids); !slices.Equal(ids, []int32{2, 3, 4, 5}) {
			s.Errorf("the nodes took the ids %v", ids)
		}
	})
}

func TestJoinDoesNotChooseTheIDOfADecommissionedBroker(t *testing.T) {
	onSite(t, func(s site) {
		o := s.options(1, vfs.NewMem())
		former := metadata.FormerBroker{ID: 7, Directories: []kmeta.UUID{kmeta.RandomUUID()}}
		o.Bootstrap = []kmeta.Record{metadata.DecommissionedConfig(former).Record()}
		first, err := Start(guardtest.Context(s), o)
		must.Succeed(s, err)
		s.Cleanup(first.Abort)
		if n := s.start(2); n.id != 8 {
			s.Errorf("the node took the id %d, want 8", n.id)
		}
	})
}

func TestJoinRefusals(t *testing.T) {
	const servers = "controller.quorum.bootstrap.servers"
	onSite(t, func(s site) {
		s.refused(2, "could not join a cluster at 127.0.0.1:9101")
		s.start(1)
		observer := s.start(2, "node.id", "7", "process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:9102")
		s.await(func() bool { return observer.Image().Controller(7) != nil })
		s.start(8, servers, "")
		s.start(9, servers, "", "listeners", "PLAINTEXT://127.0.0.1:9009")
		s.refused(3, "node.id=1 belongs to a running node", "node.id", "1")
		s.refused(3, "node.id=7 belongs to a running node", "node.id", "7")
		s.refused(3, "the controllers are at 127.0.0.1:9101", servers, "127.0.0.1:9001")
		s.refused(3, "that node has none, so restart it", servers, "127.0.0.1:9009")
		s.refused(3, "name the controllers of one cluster", servers, "127.0.0.1:9101,127.0.0.1:9108")
		s.refused(3, "would start a second cluster", "listeners", "PLAINTEXT://127.0.0.1:9003")
		s.refused(3, "cannot choose its id", "process.roles", "controller", "listeners", "CONTROLLER://127.0.0.1:9103")
		s.refused(3, "does not choose a cluster id", "node.id", "3", "controller.quorum.voters", "1@127.0.0.1:9101,3@127.0.0.1:9103")
		// A controller that does not lead names the one that does.
		if n := s.start(3, servers, "127.0.0.1:9102,127.0.0.1:9105"); n.id != 8 {
			s.Errorf("the node took id %d, want 8", n.id)
		}
	})
}

// keeps quorum I10
func TestJoinedNodeFoundsNoCluster(t *testing.T) {
	const servers, voters, state = "controller.quorum.bootstrap.servers", "controller.quorum.voters", "data/__cluster_metadata-0/quorum-state"
	broker := []string{"process.roles", "broker", "listeners", "PLAINTEXT://127.0.0.1:9002"}
	histories := map[string]func(s site, disk vfs.FS){
		"it has run": func(s site, disk vfs.FS) {
			n, err := s.try(2, disk, broker...)
			must.Succeed(s, err)
			must.Succeed(s, n.Close(s.Context()))
		},
		"its first start failed": func(s site, disk vfs.FS) {
			disk.(*vfs.Mem).FailNth(1, syscall.EIO, func(_, name string) bool { return strings.HasSuffix(name, ".log") })
			if _, err := s.try(2, disk, broker...); err == nil {
				s.Fatal("the start did not fail")
			}
		},
		"it has lost quorum-state": func(s site, disk vfs.FS) {
			n, err := s.try(2, disk)
			must.Succeed(s, err)
			must.Succeed(s, errors.Join(n.Close(s.Context()), disk.Remove(state)))
		},
	}
	mistakes := [][]string{
		{servers, "", "listeners", "PLAINTEXT://127.0.0.1:9002"},
		{servers, "127.0.0.1:9102"},
		{servers, "", "node.id", "2", voters, "2@127.0.0.1:9102"},
		{servers, "", "node.id", "2", voters, "1@127.0.0.1:9101,2@127.0.0.1:9102,3@127.0.0.1:9103"},
	}
	for name, history := range histories {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s site) {
				first, disk := s.start(1), vfs.NewMem()
				history(s, disk)
				for _, settings := range mistakes {
					if _, err := s.try(2, disk, settings...); err == nil || !strings.Contains(err.Error(), "would start a second cluster") {
						s.Fatalf("with %v, the start: %v", settings, err)
					}
				}
				n, err := s.try(2, disk, broker...)
				must.Succeed(s, err)
				if n.Quorum().Leader != first.id {
					s.Errorf("node %d leads its quorum", n.Quorum().Leader)
				}
			})
		})
	}
}

// The first node's disk returns to the time when it was the only voter.
func TestOldDiskOfTheFirstVoterFoundsNoCluster(t *testing.T) {
	onSite(t, func(s site) {
		disk := vfs.NewMem()
		first, err := s.try(1, disk)
		must.Succeed(s, err)
		must.Succeed(s, first.Close(s.Context()))
		old := disk.AfterCrash(1)
		_, err = s.try(1, disk.AfterCrash(1))
		must.Succeed(s, err)
		if _, err := s.try(2, old, "node.id", "1"); err == nil || !strings.Contains(err.Error(), "has an active controller at 127.0.0.1:9101") {
			s.Errorf("the start: %v", err)
		}
	})
}

func TestJoinNeedsCredentials(t *testing.T) {
	login := func(user, password string) []string {
		return []string{
			"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol", "PLAIN", "sasl.enabled.mechanisms", "PLAIN",
			"listener.name.controller.plain.sasl.jaas.config",
			fmt.Sprintf(`org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q user_node="right" user_guest="right";`, user, password),
			"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:node;User:ANONYMOUS",
		}
	}
	onSite(t, func(s site) {
		s.start(1, login("node", "right")...)
		s.refused(2, "cannot join: check this node's certificate, trust store and login", login("node", "wrong")...)
		s.refused(2, "its principal needs Alter and ClusterAction", login("guest", "right")...)
		s.start(2, login("node", "right")...)
	})
}

func TestJoinNeedsCertificates(t *testing.T) {
	onSite(t, func(s site) {
		own, err := certgen.NewAuthority("own", time.Hour)
		must.Succeed(s, err)
		other, err := certgen.NewAuthority("other", time.Hour)
		must.Succeed(s, err)
		secured := func(issuer, trusted *certgen.Identity) []string {
			cert, err := issuer.Issue("node", time.Hour, "127.0.0.1")
			must.Succeed(s, err)
			return []string{
				"listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL", "ssl.client.auth", "required", "ssl.keystore.type", "PEM", "ssl.truststore.type", "PEM",
				"ssl.keystore.key", cert.KeyPEM, "ssl.keystore.certificate.chain", cert.CertPEM, "ssl.truststore.certificates", trusted.CertPEM,
				"controller.quorum.bootstrap.servers", "127.0.0.1:9100,127.0.0.1:9101", // the first is down
			}
		}
		s.start(1, append(secured(own, own), "controller.quorum.bootstrap.servers", "")...)
		s.refused(2, "cannot join: check this node's certificate", secured(own, other)...)
		s.refused(2, "cannot join: check this node's certificate", secured(other, own)...)
		s.start(2, secured(own, own)...)
	})
}

// Empty directories may be a disk that is not mounted, so a node with replicas comes back only when they are given up.
func TestWipedNodeJoinsOnlyWhenItsDisksAreGivenUp(t *testing.T) {
	guardtest.Expect(t, guardtest.LostWrites...)
	onSite(t, func(s site) {
		first := s.start(1, "metadata.max.retention.bytes", "1")
		second := s.start(2)
		must.Succeed(s, first.quorum.metadataLog.WriteSnapshot())
		s.await(func() bool { return first.Image().Broker(2).Active() })
		created, err := (&kmsg.CreateTopicsRequest{
			Version: 7, TimeoutMillis: 10000, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 2}},
		}).RequestWith(s.Context(), first.broker.toController)
		must.Succeed(s, err)
		must.Succeed(s, kerr.ErrorForCode(created.Topics[0].ErrorCode))
		must.Succeed(s, first.quorum.metadataLog.WriteSnapshot())
		s.await(func() bool { return first.quorum.metadataLog.Base().End > 0 }) // so that a newcomer reads a snapshot
		lost := second.logs.Meta().DirectoryID.String()
		second.Abort()
		s.await(func() bool { return first.Image().Broker(2).Fenced })

		s.refused(2, "this node has the address of broker 2")
		s.refused(3, "has replicas of 1 partitions", "node.id", "2")
		s.refused(2, "--override log.dirs.lost="+lost, "node.id", "2", "log.dirs.lost", "AAAAAAAAAAAAAAAAAAAAZA")
		if n := s.start(2, "log.dirs.lost", lost); n.id != 2 {
			s.Errorf("the node came back as %d", n.id)
		}
		s.await(func() bool { return len(first.Image().Topic("t").Partitions[0].ISR) == 2 })
	})
}

func TestInterruptedJoinGoesOn(t *testing.T) {
	onSite(t, func(s site) {
		first, disk := s.start(1), vfs.NewMem()
		must.Succeed(s, Format(disk, "a", first.clusterID, 5))
		_, err := s.try(2, disk, "log.dirs", "a,b")
		must.Succeed(s, err)
		if meta, _, err := logdir.Formatted(disk, "b"); err != nil || meta.ClusterID != first.clusterID || meta.NodeID != 5 {
			s.Errorf("the second directory: %+v, %v", meta, err)
		}
	})
}

// A node that has run alone must not seem to have joined, whichever listener it was pointed at.
func TestSingleNodeWithDataDoesNotJoinAnotherCluster(t *testing.T) {
	const servers = "controller.quorum.bootstrap.servers"
	onSite(t, func(s site) {
		s.start(1)
		disk := vfs.NewMem()
		alone, err := s.try(2, disk, servers, "")
		must.Succeed(s, err)
		must.Succeed(s, alone.Close(s.Context()))
		for _, address := range []string{"127.0.0.1:9101", "127.0.0.1:9001"} {
			if _, err := s.try(2, disk, servers, address); err == nil || !strings.Contains(err.Error(), "belongs to another cluster") {
				s.Fatalf("the start with %s: %v", address, err)
			}
		}
	})
}
