package repartition

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli/erase"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

// A watchedConn shows each request to a function before it sends it.
type watchedConn struct {
	net.Conn
	before func(request []byte)
}

func (c watchedConn) Write(request []byte) (int, error) {
	c.before(request)
	return c.Conn.Write(request)
}

// keeps I12
func TestAnErasureDuringARun(t *testing.T) {
	servers := startCluster(t, 1).Addrs()
	for _, moment := range []string{"after the read", "during the write"} {
		t.Run(moment, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, servers, 0, 1)
			w.put("first=1 ann=secret last=1")
			erased := make(chan struct{})
			eraseKey := sync.OnceFunc(func() {
				go func() {
					defer close(erased)
					var out strings.Builder
					args := []string{"--topic", w.source, "--key", "ann", "--yes", "--bootstrap-server", servers[0]}
					if clitest.Func(erase.Command)(command.Env{Stdout: &out, Stderr: &out}, args) != 0 {
						t.Error(out.String())
					}
				}()
			})
			j := w.newJob(options{Partitions: 1, Partitioner: "murmur2"}, io.Discard,
				kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
					conn, err := new(net.Dialer).DialContext(ctx, network, address)
					return watchedConn{conn, func(request []byte) {
						if bytes.Contains(request, []byte("secret")) {
							eraseKey()
							select {
							case <-erased:
							case <-time.After(3 * time.Second): // the erasure waits for this request
							}
						}
					}}, err
				}))
			defer j.close()
			j.recordsPerTransaction = 1
			if moment == "after the read" {
				j.progress = func(int64, int64) {
					eraseKey()
					<-erased
				}
			}
			err := j.do(t.Context())
			if moment == "after the read" { // at the other moment, its last check may come before the erasure of the target
				must.Succeed(t, err)
			}
			eraseKey()
			<-erased
			w.run("--finish --yes", 0, "Finished")
			var keys []string
			for _, r := range w.read(w.target, 0) {
				keys = append(keys, string(r.Key))
			}
			if got := strings.Join(keys, " "); got != "first last" {
				t.Errorf("the target has the keys %s", got)
			}
		})
	}
}
