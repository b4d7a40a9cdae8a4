package bench

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/rig"
)

// javaClients runs testdata/Clients.java with the jars in KAFKA_LIBS, by default those beside KAFKA_BIN.
type javaClients struct {
	start func() error
	in    io.Writer
	out   *bufio.Scanner
}

func javaClassPath() string {
	libs := cmp.Or(os.Getenv("KAFKA_LIBS"), filepath.Join(os.Getenv("KAFKA_BIN"), "../libs"))
	return filepath.Join(libs, "*")
}

func newJavaClients(b *testing.B) *javaClients {
	j := &javaClients{}
	j.start = sync.OnceValue(func() error {
		java := exec.CommandContext(b.Context(), "java", "-Xmx512M", "-cp", javaClassPath(),
			"testdata/Clients.java", fmt.Sprint(*valueByte))
		java.Stderr = os.Stderr
		out, err := java.StdoutPipe()
		if err != nil {
			return err
		}
		if j.in, err = java.StdinPipe(); err != nil {
			return err
		}
		j.out = bufio.NewScanner(out)
		rig.Launch(b, java)
		return nil
	})
	return j
}

func (j *javaClients) skipWithoutJars(b *testing.B) {
	if os.Getenv("KAFKA_LIBS") == "" && os.Getenv("KAFKA_BIN") == "" {
		b.Skip("neither KAFKA_BIN nor KAFKA_LIBS is set")
	}
}

// do returns the answer to a command. It skips the lines that the clients log.
func (j *javaClients) do(c *cluster, command ...any) string {
	c.must(j.start())
	_, err := fmt.Fprintln(j.in, command...)
	c.must(err)
	for j.out.Scan() {
		if answer, ok := strings.CutPrefix(j.out.Text(), "= "); ok {
			return answer
		}
	}
	c.b.Fatal("the Java clients have ended: ", j.out.Err())
	return ""
}

// open connects a new producer and consumer to a new topic.
func (j *javaClients) open(c *cluster, partitions int, configs ...string) (end func()) {
	topic, remove := c.scratchTopic(partitions, configs...)
	j.do(c, "open", c.nodes[0].addr, topic)
	return func() {
		j.do(c, "close")
		remove()
	}
}

// fullRate writes 1 KiB records as fast as the producer can, and then reads them.
func (j *javaClients) fullRate(c *cluster) (figures []figure) {
	defer j.open(c, 6)()
	records := roundBytes / 2 / 1024 / len(c.nodes)
	c.warmPageCache(roundBytes / 2)
	for _, step := range []string{"produce", "consume"} {
		for _, f := range c.measure(func() { j.do(c, step, records) }).perByte(records * 1024) {
			figures = append(figures, figure{step + " " + f.unit, f.value})
		}
	}
	return figures
}

// fixedRate writes and reads 10,000 records of 1 KiB a second.
func (j *javaClients) fixedRate(c *cluster) []figure {
	const perSecond = 10_000
	defer j.open(c, 6)()
	var p50, p99 float64
	o := c.measure(func() { p50, p99 = j.pace(c, perSecond, roundTime) })
	records := perSecond * roundTime.Seconds()
	return []figure{{"end-to-end p50 ms", p50}, {"end-to-end p99 ms", p99}, {"CPU µs/record", o.cpu * 1e6 / records}}
}

// pace writes and reads records at a fixed rate, and returns percentiles of the time from producer to consumer, in milliseconds.
func (j *javaClients) pace(c *cluster, perSecond int, duration time.Duration) (p50, p99 float64) {
	_, err := fmt.Sscan(j.do(c, "pace", int(float64(perSecond)*duration.Seconds()), perSecond), &p50, &p99)
	c.must(err)
	return p50, p99
}
