package repair

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/cluster"
	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/cli/verify"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
)

// A machine is a single node with three records in the topic orders.
type machine struct {
	*testing.T
	dir  string
	node *node.Node
}

func newStoppedMachine(t *testing.T) *machine {
	m := &machine{T: t, dir: t.TempDir()}
	must.Succeed(t, m.start())
	m.ask(clitest.Func(topics.Create, "topic"), "", "orders")
	m.ask(clitest.Func(records.Produce), "a\nb\nc\n", "orders")
	m.ask(clitest.Func(topics.Create, "topic"), "", "later")
	m.stop()
	return m
}

func (m *machine) start() (err error) {
	m.node, err = inprocess.Node(m, io.Discard, map[string]string{"log.dirs": m.dir})
	return err
}

func (m *machine) stop() { must.Succeed(m.T, m.node.Close(m.Context())) }

func (m *machine) ask(tool command.Func, stdin string, args ...string) string {
	m.Helper()
	code, stdout, stderr := clitest.Run(tool, stdin, append(args, "--bootstrap-server", m.node.Addr())...)
	if code != 0 {
		m.Fatalf("%v: %s", args, stderr)
	}
	return stdout
}

func (m *machine) expectText(got string, want ...string) {
	m.Helper()
	if slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(got, w) }) {
		m.Fatalf("got %q, want %q in it", got, want)
	}
}

func (m *machine) repair(wantCode int, args ...string) string {
	m.Helper()
	code, stdout, stderr := clitest.Run(Run, "", append(args, m.dir)...)
	if code != wantCode {
		m.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	return stdout + stderr
}

func (m *machine) damage(name string, change func([]byte) []byte) {
	name = filepath.Join(m.dir, name)
	must.Succeed(m.T, os.WriteFile(name, change(must.Get(os.ReadFile(name))), 0o644))
}

func (m *machine) expectRefusal(flags string) {
	m.Helper()
	err := m.start()
	if err == nil {
		m.stop()
		m.Fatal("the node started")
	}
	m.expectText(err.Error(), "`quire repair "+m.dir+flags+"`")
}

func (m *machine) meta() logdir.Meta {
	meta, _, err := logdir.Formatted(vfs.OS(), m.dir)
	must.Succeed(m.T, err)
	return meta
}

func halved(b []byte) []byte { return b[:len(b)/2] }

func TestMetaPropertiesComeBackFromTheirCopy(t *testing.T) {
	m := newStoppedMachine(t)
	want := m.meta()
	for name, change := range map[string]func([]byte) []byte{
		"emptied": func([]byte) []byte { return nil },
		"halved":  halved,
		"cut":     func(b []byte) []byte { return b[:len(b)-3] },
		"flipped": func(b []byte) []byte { b[len(b)-3] ^= 1; return b },
	} {
		m.damage("meta.properties", change)
		code, out, _ := clitest.Run(clitest.Func(verify.Command), "", m.dir)
		if code != command.ExitFailure || !strings.Contains(out, "meta.properties: ") {
			t.Errorf("%s: quire verify exits with %d:\n%s", name, code, out)
		}
		must.Succeed(t, m.start())
		m.stop()
		if got := m.meta(); got != want {
			t.Errorf("%s: meta.properties is %+v, want %+v", name, got, want)
		}
	}
}

func TestMetaPropertiesWithoutACopy(t *testing.T) {
	m := newStoppedMachine(t)
	want := m.meta()
	must.Succeed(t, os.Remove(m.dir+"/meta.properties"), os.Remove(m.dir+"/.quire-meta-copy"))
	const flags = " --node-id=N --cluster-id=ID"
	m.expectRefusal(flags)
	m.expectText(m.repair(1, "--yes"), "add --cluster-id")
	m.expectText(m.repair(0, "--dry-run", "--cluster-id="+want.ClusterID), "nothing was changed")
	m.expectRefusal(flags)
	m.repair(0, "--yes", "--cluster-id="+want.ClusterID)
	if got := m.meta(); got != want {
		t.Errorf("meta.properties is %+v, want %+v", got, want)
	}
	must.Succeed(t, m.start())
	defer m.stop()
	m.expectText(m.ask(clitest.Func(records.Consume), "", "orders"), "a\nb\nc\n")
	m.expectText(m.repair(1, "--yes"), "stop the node first")
}

func TestPartitionMetadataOfTheOnlyReplica(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	m := newStoppedMachine(t)
	m.damage("orders-0/partition.metadata", halved)
	must.Succeed(t, m.start())
	m.expectText(m.ask(clitest.Func(cluster.Status, "cluster"), ""), "`quire repair "+m.dir+"`")
	m.stop()
	m.repair(0, "--yes")
	m.expectText(m.repair(0), "Nothing to repair")
	must.Succeed(t, m.start())
	defer m.stop()
	m.expectText(m.ask(clitest.Func(records.Consume), "", "orders"), "a\nb\nc\n")
	m.expectText(m.ask(clitest.Func(cluster.Status, "cluster"), ""), "Nothing needs attention")
}

func TestCutMetadataLogIsALossUntilItIsAcknowledged(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	m := newStoppedMachine(t)
	must.Succeed(t, m.start())
	m.ask(clitest.Func(records.Produce), "d\n", "orders") // in a leader epoch that the cut forgets
	m.stop()
	m.damage("__cluster_metadata-0/00000000000000000000.log", func(b []byte) []byte {
		b[strings.Index(string(b), "later")] ^= 1
		return b
	})
	m.expectRefusal("")
	m.expectText(m.repair(0, "--yes"), "Cut ", "is lost")
	must.Succeed(t, m.start())
	m.ask(clitest.Func(records.Produce), "e\n", "orders")
	m.expectText(m.ask(clitest.Func(records.Consume), "", "orders"), "a\nb\nc\nd\ne\n")
	m.stop()

	must.Succeed(t, m.start())
	m.expectText(m.ask(clitest.Func(cluster.Status, "cluster"), ""), "the cluster may have lost records (quorum-recovery")
	m.expectText(m.ask(clitest.Func(cluster.Losses, "cluster"), ""), "possible", "new", "quorum-recovery")
	m.expectText(m.ask(clitest.Func(cluster.Losses, "cluster"), "", "--acknowledge"), "acknowledged")
	m.stop()

	must.Succeed(t, m.start())
	defer m.stop()
	m.expectText(m.ask(clitest.Func(cluster.Losses, "cluster"), ""), "No loss")
	m.expectText(m.ask(clitest.Func(cluster.Losses, "cluster"), "", "--all", "--json"), `"acknowledged":true`)
	if status := m.ask(clitest.Func(cluster.Status, "cluster"), ""); strings.Contains(status, "may have lost") {
		t.Errorf("an acknowledged loss is a finding: %s", status)
	}
}
