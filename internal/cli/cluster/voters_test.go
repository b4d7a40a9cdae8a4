package cluster

import (
	"fmt"
	"io"
	"maps"
	"net"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/acls"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestCheckVoterRemoval(t *testing.T) {
	for _, c := range []struct {
		voters string // from id 1 on: u is up, d is down
		force  bool
		want   string // of removing voter 1
	}{
		{"u", true, "the only voter"},
		{"uu", false, "no voter failure now (voters 1, 2), and no voter failure afterwards (voters 2)"},
		{"uuu", false, "would survive no failure: add a voter first"},
		{"uuu", true, "1 voter failure now (voters 1, 2, 3), and no voter failure afterwards"},
		{"duu", false, "no voter failure now (voters 1 (down), 2, 3)"},
		{"udu", true, "no majority of the voters 2 (down), 3"},
		{"uuuu", false, "and 1 voter failure afterwards"},
		{"uuuud", false, "would survive no failure"},
		{"uuuuu", false, "2 voter failures now"},
	} {
		q := quorumState{dynamic: true}
		for i, state := range c.voters {
			q.voters = append(q.voters, quorumMember{id: int32(i + 1), up: state == 'u'})
		}
		if safety, err := checkVoterRemoval(q, 1, c.force); !strings.Contains(fmt.Sprint(safety, err), c.want) {
			t.Errorf("%+v: %q, %v", c, safety, err)
		}
	}
}

// A growingCluster starts as one node, which others join.
type growingCluster struct {
	*testing.T
	nodes       map[int]*node.Node
	controllers []string
	settings    map[string]string
}

func (c *growingCluster) try(id int, pairs ...string) error {
	p := map[string]string{
		"node.id": fmt.Sprint(id), "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "admin.listener": "",
		"controller.quorum.bootstrap.servers": strings.Join(c.controllers, ","), "log.cleaner.dedupe.buffer.size": "2097152", "disk.reserve.bytes": "0",
	}
	maps.Copy(p, c.settings)
	for i := 0; i < len(pairs); i += 2 {
		p[pairs[i]] = pairs[i+1]
	}
	n, err := inprocess.Node(c, io.Discard, p)
	if err != nil {
		return err
	}
	if c.nodes[id] = n; id == 1 {
		e := n.Image().Controller(1).Endpoints[0]
		c.controllers = append(c.controllers, net.JoinHostPort(e.Host, fmt.Sprint(e.Port)))
	}
	return nil
}

func growFromOne(t *testing.T, nodes int, settings map[string]string) *growingCluster {
	t.Parallel()
	c := &growingCluster{T: t, nodes: map[int]*node.Node{}, settings: settings}
	for id := 1; id <= nodes; id++ {
		must.Succeed(t, c.try(id))
	}
	return c
}

// expect runs a command against node 2.
func (c *growingCluster) expect(declare func(command.Env) *cobra.Command, line string, code int, want ...string) {
	c.Helper()
	c.expectOf(clitest.Func(declare, "cluster"), line, code, want...)
}

func (c *growingCluster) expectOf(run command.Func, line string, code int, want ...string) {
	c.Helper()
	got, stdout, stderr := clitest.Run(run, "", append(strings.Fields(line), "--bootstrap-server", c.nodes[2].Addr())...)
	for _, w := range want {
		if got != code || !strings.Contains(stdout+stderr, w) {
			c.Fatalf("%s: code %d, want %d and %q:\n%s%s", line, got, code, w, stdout, stderr)
		}
	}
}

func TestVotersFromOneToThreeAndBack(t *testing.T) {
	c := growFromOne(t, 3, nil)
	must.Succeed(t, c.try(4, "process.roles", "broker", "listeners", "PLAINTEXT://127.0.0.1:0"))
	c.expect(AddVoter, "two", 2, `"two" is not a node id`)
	c.expect(AddVoter, "2 9 --yes --timeout 200ms", 1, "no node 9 has joined")
	c.expect(AddVoter, "4 --yes", 1, "node 4 does not have the controller role")
	c.expect(AddVoter, "2 --dry-run", 0, "Make the quorum dynamic", "Add a third one", "nothing was changed")
	c.expect(AddVoter, "2 3", 1, "add --yes")
	c.expect(RemoveVoter, "1 --yes --force", 1, "the only voter")
	if v := c.nodes[1].Quorum().Voters; v.KRaftVersion != 0 || len(v.Members) != 1 {
		t.Fatalf("refused commands changed the quorum to %v", v)
	}
	c.expect(AddVoter, "2 3 --yes", 0, "no voter failure now (voters 1), and 1 voter failure afterwards", "The voters are 1, 2, 3.")
	c.expect(AddVoter, "2 3", 0, "Nothing to do")

	c.expect(RemoveVoter, "9 --yes", 1, "there is no controller 9")
	c.expect(RemoveVoter, "4 --yes", 1, "does not have the controller role")
	c.expect(RemoveVoter, "1 --yes", 1, "add a voter first", "--force")
	c.expect(RemoveVoter, "1 --yes --force", 0, "The voters are 2, 3.") // the leader
	c.expect(RemoveVoter, "1", 0, "Node 1 is not a voter")
	c.expect(RemoveVoter, "3 --yes", 0, "The voters are 2.")
}

func TestVoterWithANewDisk(t *testing.T) {
	c := growFromOne(t, 3, nil)
	c.expect(AddVoter, "2 3 --yes", 0, "The voters are 1, 2, 3.")
	guardtest.Expect(c, guardtest.Kill...)
	c.nodes[3].Abort()
	c.expect(RemoveVoter, "2 --yes --force", 1, "no majority of the voters 1, 3 (down)")
	c.expect(AddVoter, "3 --yes --timeout 0", 1, "it is down")
	var lost []string
	for lost == nil { // until the broker is fenced
		err := c.try(3)
		if lost = regexp.MustCompile(`a vote in the quorum.*log.dirs.lost=(\S+)`).FindStringSubmatch(fmt.Sprint(err)); lost == nil && !strings.Contains(fmt.Sprint(err), "running node") {
			t.Fatalf("the start of a wiped voter: %v", err)
		}
	}
	must.Succeed(t, c.try(3, "log.dirs.lost", lost[1]))
	c.expect(AddVoter, "3 --yes", 0, "Remove voter 3's former disk", "The voters are 1, 2, 3. The quorum survives 1 voter failure.")
}

// killOnPlan stops the active controller when the plan has been printed.
type killOnPlan struct {
	strings.Builder
	kill func()
}

func (w *killOnPlan) Write(p []byte) (int, error) {
	w.kill()
	return w.Builder.Write(p)
}

func TestVoterChangeSurvivesFailover(t *testing.T) {
	guardtest.Expect(t, guardtest.Kill...)
	c := growFromOne(t, 5, nil)
	c.expect(AddVoter, "2 3 --yes", 0, "The voters are 1, 2, 3.")
	leader := c.nodes[int(c.nodes[1].Quorum().Leader)]
	out := &killOnPlan{kill: sync.OnceFunc(leader.Abort)}
	var complaints strings.Builder
	args := []string{"4", "5", "--yes", "--bootstrap-server", c.nodes[4].Addr()}
	code := clitest.Func(AddVoter, "cluster")(command.Env{Stdout: out, Stderr: &complaints}, args)
	if code != 0 || !strings.Contains(out.String(), "4, 5. The quorum survives 1 voter failure.") {
		t.Fatalf("code %d:\n%s%s", code, out, &complaints)
	}
}

func TestVoterCommandsObeyACLs(t *testing.T) {
	c := growFromOne(t, 2, map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true"})
	c.expectOf(acls.Run, "--add --allow-principal User:ANONYMOUS --operation ClusterAction --operation Describe --cluster", 0,
		"Adding ACLs")
	c.expect(AddVoter, "2 --dry-run", 0, "Add voter 2")
	c.expect(AddVoter, "2 --yes", 1, "needs Alter")
}

func TestCommandsAvoidABrokerThatHangs(t *testing.T) {
	c := growFromOne(t, 2, nil)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must.Succeed(t, err)
	defer silent.Close()
	must.Succeed(t, c.try(3, "process.roles", "broker", "listeners", "PLAINTEXT://127.0.0.1:0", "advertised.listeners", "PLAINTEXT://"+silent.Addr().String()))
	for range 8 { // the client library picks brokers at random
		c.expect(AddVoter, "1", 0, "Nothing to do")
	}
}

func TestStatusWaits(t *testing.T) {
	c := growFromOne(t, 2, nil)
	c.expect(Status, "--brokers 3", 2, "needs --wait")
	c.expect(Status, "--wait --brokers 3 --timeout 0s", 1, "2 of 3 brokers are up")
	joined := make(chan error)
	addr := c.nodes[2].Addr()
	go func() { joined <- c.try(3) }()
	code, stdout, stderr := clitest.Run(clitest.Func(Status, "cluster"), "", "--wait", "--brokers", "3", "--bootstrap-server", addr)
	must.Succeed(t, <-joined)
	if code != 0 || strings.Count(stdout, " up ") != 3 {
		t.Errorf("code %d:\n%s%s", code, stdout, stderr)
	}
	must.Succeed(t, c.nodes[3].Close(t.Context()))
	c.expect(Status, "--wait --timeout 1s", 1, "broker 3 is down")
	c.expect(Status, "--wait --brokers 2", 0, "down")
}
