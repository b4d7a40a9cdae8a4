package scoreboard

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

const ampleMillicores = 2000

// A cluster is the one that quire init writes, on three hosts.
type cluster struct {
	*rig.Rig
	tb      testing.TB
	binary  string
	brokers []string
	nodes   []*node // the active controller is the last
}

type node struct {
	id      int
	host    *rig.Host
	cgroup  *rig.Cgroup
	log     *os.File
	command []string

	process             *rig.Process
	sickFrom, sickUntil time.Time
}

func startCluster(tb testing.TB, r *rig.Rig, binary string, fsync bool) *cluster {
	c, network, dir := &cluster{Rig: r, tb: tb, binary: binary}, r.NewNetwork(), filepath.Join(tb.TempDir(), "cluster")
	tb.Setenv("QUIRE_PROFILE_DIR", tb.TempDir())
	var addresses []string
	for id := 1; id <= 3; id++ {
		n := &node{id: id, host: network.AddHost(), cgroup: r.NewCgroup(0, ampleMillicores), log: r.CreateLog(fmt.Sprint("node-", id))}
		n.command = []string{binary, "serve", filepath.Join(dir, fmt.Sprint("node-", id), "server.properties")}
		if !fsync {
			n.command = append(n.command, "--override", "log.flush.interval.messages=9223372036854775807")
		}
		c.nodes = append(c.nodes, n)
		c.brokers = append(c.brokers, n.host.IP+":9092")
		addresses = append(addresses, n.host.IP)
	}
	r.Run(binary, "init", dir, "--hosts", strings.Join(addresses, ","))
	for _, n := range c.nodes {
		c.launch(n)
	}
	r.Run(binary, "cluster", "status", "--bootstrap-server", c.brokers[0], "--wait", "--brokers", "3")
	quorum := r.Run(binary, "kafka-metadata-quorum", "--bootstrap-server", c.brokers[0], "describe", "--status")
	active := must.Get(strconv.Atoi(regexp.MustCompile(`LeaderId:\s*(\d)`).FindStringSubmatch(quorum)[1]))
	c.nodes = slices.Concat(c.nodes[active:], c.nodes[:active])
	return c
}

func (c *cluster) launch(n *node) {
	command := n.host.Command(context.Background(), n.cgroup.Wrap(n.command...)...)
	command.Stdout, command.Stderr = n.log, n.log
	n.process = rig.Launch(c.tb, command)
}

// createTopic lets the nodes lead the partitions in turn.
func (c *cluster) createTopic(name string, partitions int) {
	var assignment []string
	for p := range partitions {
		assignment = append(assignment, fmt.Sprintf("%d:%d:%d", c.nodes[p%3].id, c.nodes[(p+1)%3].id, c.nodes[(p+2)%3].id))
	}
	c.Run(c.binary, "kafka-topics", "--bootstrap-server", c.brokers[0], "--create", "--topic", name,
		"--replica-assignment", strings.Join(assignment, ","), "--config", "max.message.bytes=20000000")
}

// client returns one that asks for new leaders as soon as Java's and librdkafka do.
func (c *cluster) client(name string, options ...kgo.Opt) *kgo.Client {
	options = append(options, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(250*time.Millisecond))
	return c.NewFranzClient(name, c.brokers, options...)
}

func (c *cluster) sleep(duration time.Duration) {
	rig.Sleep(c.Context(), duration)
	c.Must(c.Context().Err())
}

// repeat calls step with pauses, until stop is called or the cell ends.
func (c *cluster) repeat(pause time.Duration, step func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for again := true; again; again = rig.Sleep(ctx, pause) {
			if err := step(ctx); err != nil && c.Context().Err() == nil {
				c.tb.Error(err)
				return
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.tb.Cleanup(stop)
	return stop
}

var verdictLine = regexp.MustCompile(`(?m)^(?:time=)?(\S+) .*a broker is unfit.* broker=(\d).* partitions=([1-9]\d*)`)

func (c *cluster) countVerdicts() (verdicts, needlessMoves int) {
	for _, controller := range c.nodes {
		for _, line := range verdictLine.FindAllStringSubmatch(c.ReadFile(controller.log.Name()), -1) {
			verdicts++
			judged := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return strconv.Itoa(n.id) == line[2] })]
			if at := must.Get(time.Parse(time.RFC3339, line[1])); !within(at, judged.sickFrom, judged.sickUntil.Add(graceTime)) {
				needlessMoves += must.Get(strconv.Atoi(line[3]))
			}
		}
	}
	return verdicts, needlessMoves
}
