package everycommand

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/base/memnet"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// nodes is the size of the cluster. Its ids begin at 0, as those of the Helm chart do.
const nodes = 3

// A gate holds up the calls that pass it while it is shut.
type gate struct {
	shut   atomic.Bool
	opened chan struct{}
	opens  sync.Once
	held   atomic.Int64 // counts the calls that it has held up
}

// open lets all calls pass for good.
func (g *gate) open() { g.opens.Do(func() { close(g.opened) }) }

func (g *gate) pass() {
	if g.shut.Load() {
		g.held.Add(1)
		<-g.opened
	}
}

// A gatedConn of a frozen node neither reads nor writes. Its peers can still connect and send, as to a stopped process.
type gatedConn struct {
	net.Conn
	gate *gate
}

func (c gatedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.gate.pass()
	return n, err
}

func (c gatedConn) Write(p []byte) (int, error) {
	c.gate.pass()
	return c.Conn.Write(p)
}

func (c gatedConn) Close() error {
	c.gate.pass()
	return c.Conn.Close()
}

type gatedListener struct {
	net.Listener
	gate *gate
}

func (l gatedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return gatedConn{conn, l.gate}, nil
}

// A gatedDisk hangs in writes and fsyncs.
type gatedDisk struct {
	vfs.FS
	gate *gate
}

func (d gatedDisk) SyncDir(name string) error {
	d.gate.pass()
	return d.FS.SyncDir(name)
}

func (d gatedDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return gatedFile{f, d.gate}, nil
}

type gatedFile struct {
	vfs.File
	gate *gate
}

func (f gatedFile) WriteAt(p []byte, offset int64) (int, error) {
	f.gate.pass()
	return f.File.WriteAt(p, offset)
}

func (f gatedFile) Sync() error {
	f.gate.pass()
	return f.File.Sync()
}

// A cluster has a gate for the network of each node, and one for its disk.
type cluster struct {
	network       memnet.Network
	frozen, disks [nodes]gate
}

func address(id int) string { return fmt.Sprint("127.0.0.1:", 19090+id) }

// dial is how commands connect. It also knows the host names of the chart's pods.
func (c *cluster) dial(ctx context.Context, network, to string) (net.Conn, error) {
	for id := range nodes {
		if to == fmt.Sprintf("q-%d.q.test:9094", id) {
			to = address(id)
		}
	}
	return c.network.DialContext(ctx, network, to)
}

// startCluster starts the nodes. Unless fencing is set, none is fenced for a minute, so that the cluster does not hide a fault.
func startCluster(t *testing.T, fencing bool) *cluster {
	c, clusterID := &cluster{}, kmeta.RandomUUID().String()
	var voters []string
	for id := range nodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, 19190+id))
	}
	var running [nodes]*node.Node
	var failures [nodes]error
	var starting sync.WaitGroup
	for id := range nodes {
		frozen, disk := &c.frozen[id], &c.disks[id]
		frozen.opened, disk.opened = make(chan struct{}), make(chan struct{})
		o := node.Options{FS: gatedDisk{vfs.NewMem(), disk}, Properties: map[string]string{
			"node.id": fmt.Sprint(id), "log.dirs": "data", "controller.quorum.voters": strings.Join(voters, ","), "admin.listener": "",
			"listeners":      fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d", address(id), 19190+id),
			"num.partitions": "3", "default.replication.factor": "3", "min.insync.replicas": "2",
			"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3", "group.initial.rebalance.delay.ms": "0",
			"share.coordinator.state.topic.num.partitions": "3", "allow.everyone.if.no.acl.found": "true",
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
			"schema.registry.listener": fmt.Sprint("127.0.0.1:", 18090+id),
		}}
		if !fencing {
			o.Properties["broker.session.timeout.ms"], o.Properties["broker.ping.timeout.ms"] = "60000", "60000"
		}
		o.Listen = func(network, address string) (net.Listener, error) {
			l, err := c.network.Listen(network, address)
			return gatedListener{l, frozen}, err
		}
		o.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			frozen.pass()
			conn, err := c.network.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return gatedConn{conn, frozen}, nil
		}
		must.Succeed(t, node.Format(o.FS, "data", clusterID, int32(id)))
		starting.Go(func() { running[id], failures[id] = node.Start(guardtest.Context(t), o) })
	}
	starting.Wait()
	must.Succeed(t, failures[:]...)
	t.Cleanup(func() {
		for id := range nodes {
			c.frozen[id].open()
			c.disks[id].open()
		}
		for _, n := range running {
			n.Abort()
		}
	})
	return c
}
