package bench

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	postConnections = 64
	postTime        = 5 * time.Second
	bareVariable    = "BENCH_BARE_HTTP"
)

// BenchmarkHTTP posts single records of 1 KiB to one node, and the same requests to a server of net/http that only reads them.
func BenchmarkHTTP(b *testing.B) {
	if address := os.Getenv(bareVariable); address != "" {
		b.Fatal(http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, err := io.ReadAll(r.Body); err == nil {
				fmt.Fprintln(w, `{"partition":0,"offset":0}`)
			}
		})))
	}
	c := newCluster(b, "quire", 1)
	own, bare := fmt.Sprint("127.0.0.1:", c.port+30), fmt.Sprint("127.0.0.1:", c.port+31)
	c.set("http.listener=" + own + "\n")
	c.start(0)
	c.createUnwritten("fsync", 6, 0, "flush.messages=1")
	c.createUnwritten("no-fsync", 6, 0, "flush.messages=9223372036854775807")
	server := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^$", "-test.bench=^BenchmarkHTTP$")
	server.Env = append(os.Environ(), bareVariable+"="+bare)
	rig.Launch(b, server)
	for _, to := range [][2]string{{"fsync", own}, {"no-fsync", own}, {"bare", bare}} {
		b.Run(to[0], func(b *testing.B) {
			reportRounds(b, func() []figure { return []figure{c.post(to[1], to[0])} })
		})
	}
}

// post writes its requests by hand, because the client of net/http would take more CPU time than the servers.
func (c *cluster) post(address, topic string) figure {
	value := strings.Repeat("x", 1024)
	request := fmt.Appendf(nil, "POST /topics/%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1024\r\n\r\n%s", topic, value)
	var count atomic.Int64
	var clients errgroup.Group
	began := time.Now()
	for range postConnections {
		clients.Go(func() error {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				return err
			}
			defer conn.Close()
			for responses := bufio.NewReader(conn); time.Since(began) < postTime; count.Add(1) {
				if _, err := conn.Write(request); err != nil {
					return err
				}
				if err := readSuccess(responses); err != nil {
					return err
				}
			}
			return nil
		})
	}
	c.must(clients.Wait())
	return figure{"requests/s", float64(count.Load()) / time.Since(began).Seconds()}
}

// readSuccess reads a response whose body is one line of JSON.
func readSuccess(r *bufio.Reader) error {
	line, err := r.ReadSlice('\n')
	if err == nil && string(line) != "HTTP/1.1 200 OK\r\n" {
		return fmt.Errorf("the server answers %q", line)
	}
	for err == nil && line[0] != '{' {
		line, err = r.ReadSlice('\n')
	}
	return err
}
