package doctor

import (
	"archive/zip"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestABundleHasEveryNodeAndNoSecret(t *testing.T) {
	const secret = "hunter2"
	c := quiretest.StartCluster(t, 3, quiretest.WithTopic("t", 1), quiretest.With("ssl.key.password", secret),
		quiretest.With("unknown.setting", secret),
		quiretest.With("sasl.oauthbearer.token.endpoint.url", "https://user:"+secret+"@localhost/token?key="+secret))
	producer := must.Get(kgo.NewClient(kgo.SeedBrokers(c.Addr(1))))
	defer producer.Close()
	must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(secret), Value: []byte(secret)}).FirstErr())
	c.Stop(3)

	d, out := newDoctor()
	name := filepath.Join(t.TempDir(), "report.zip")
	d.bundle(t.Context(), client.Properties{"bootstrap.servers": c.Addr(1)}, name)
	if d.problems != 1 || !strings.Contains(out.String(), "lacks node-3/node.json") {
		t.Fatal(out)
	}
	content := must.Get(os.ReadFile(name))
	archive := must.Get(zip.NewReader(bytes.NewReader(content), int64(len(content))))
	for _, f := range archive.File {
		if bytes.Contains(must.Get(fs.ReadFile(archive, f.Name)), []byte(secret)) {
			t.Errorf("%s has a secret", f.Name)
		}
	}
	for file, want := range map[string]string{
		"node-1/node.json": "https://localhost/token", "node-2/node.json": `"node": 2`, "node-2/cpu.pprof": "\x1f\x8b",
		"node-2/metrics.txt": "quire_memory_pool_used_bytes", "status.json": "health", "missing.txt": "node-3",
	} {
		if got, err := fs.ReadFile(archive, file); !bytes.Contains(got, []byte(want)) {
			t.Errorf("%s lacks %q: %v", file, want, err)
		}
	}
}
