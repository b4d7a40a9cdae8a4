package cli_test

import (
	"io"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestMisspeltDurabilityStopsOnlyANewNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	start := func(key string) (*node.Node, error) {
		return inprocess.Node(t, io.Discard, map[string]string{"log.dirs": dir, key: "1"})
	}
	for range 2 { // a refused start leaves the node new
		if _, err := start("min.insync.replica"); err == nil || !strings.Contains(err.Error(), "write it as min.insync.replicas") {
			t.Fatalf("a new node: %v", err)
		}
	}
	must.Succeed(t, must.Get(start("min.insync.replicas")).Close(t.Context()))
	n, err := start("min.insync.replica")
	must.Succeed(t, err)
	defer func() { must.Succeed(t, n.Close(t.Context())) }()
	(&secured{T: t}).await("the finding", func() bool {
		text, _ := output(n.Addr(), "cluster status")
		return strings.Contains(text, "node 1 ignores min.insync.replica,")
	})
	file := clitest.File(t, "server.properties", "log.dirs="+dir+"\nmin.insync.replica=1\n")
	user{T: t}.run("config check "+file, 1, ":2: error: ...write it as min.insync.replicas...invalid: 1 error")
}
