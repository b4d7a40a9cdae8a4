package doctor

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// A part is a file of a bundle, and the admin route that it comes from.
type part struct {
	file, path string
	query      url.Values
}

var (
	clusterParts = []part{
		{"status.json", "/cluster", url.Values{"status": {"true"}}},
		{"losses.json", "/losses", nil},
		{"storage-events.json", "/events", nil},
		{"group-events.json", "/groups/events", nil},
	}
	nodeInfo  = part{"node.json", "/debug/node", nil}
	nodeParts = []part{
		{"metrics.txt", "/debug/metrics", nil},
		{"goroutines.txt", "/debug/pprof/goroutine", url.Values{"debug": {"1"}}},
		{"heap.pprof", "/debug/pprof/heap", url.Values{"gc": {"1"}}},
		{"cpu.pprof", "/debug/pprof/profile", url.Values{"seconds": {"1"}}},
	}
)

func (p part) of(node int32) part {
	query := url.Values{"node": {fmt.Sprint(node)}}
	maps.Copy(query, p.query)
	return part{fmt.Sprintf("node-%d/%s", node, p.file), p.path, query}
}

// A bundler collects what a bug report needs. One broker passes its queries on to the other nodes.
type bundler struct {
	login   client.Properties
	timeout time.Duration
	archive *zip.Writer
	missing []string
	err     error // of writing the archive
}

// bundle writes a new ZIP file, also if some nodes do not answer.
func (d *doctor) bundle(ctx context.Context, login client.Properties, name string) {
	b := &bundler{login: login, timeout: d.timeout + client.ConnectTimeout}
	var info admin.NodeInfo
	body, err := b.get(ctx, nodeInfo)
	if err = cmp.Or(err, json.Unmarshal(body, &info)); err != nil {
		d.problem("bundle", "it needs a broker of Quire 0.6.0 or later, and Alter on the cluster", "%s was not written: %v", name, err)
		return
	}
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err == nil {
		b.archive = zip.NewWriter(f)
		b.collect(ctx, info.Nodes)
		err = errors.Join(b.err, b.archive.Close(), f.Close())
	}
	switch {
	case err != nil:
		d.problem("bundle", "name a file that does not exist yet, on a disk with free space", "%v", err)
	case len(b.missing) > 0:
		d.problem("bundle", "the rest is still of use", "%s lacks %s", name, strings.Join(b.missing, "; "))
	default:
		d.ok("bundle", "wrote %s with the reports of %s", name, command.Count(int64(len(info.Nodes)), "node"))
	}
}

func (b *bundler) collect(ctx context.Context, nodes []int32) {
	for _, p := range clusterParts {
		b.add(ctx, p)
	}
	for _, id := range nodes {
		if !b.add(ctx, nodeInfo.of(id)) {
			continue // each further part would wait for the node again
		}
		for _, p := range nodeParts {
			b.add(ctx, p.of(id))
		}
	}
	if len(b.missing) > 0 {
		b.write("missing.txt", strings.Join(b.missing, "\n")+"\n")
	}
}

func (b *bundler) add(ctx context.Context, p part) (answered bool) {
	body, err := b.get(ctx, p)
	if err != nil {
		b.missing = append(b.missing, fmt.Sprintf("%s: %v", p.file, err))
		return false
	}
	b.write(p.file, string(body))
	return true
}

func (b *bundler) get(ctx context.Context, p part) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	body, status, err := b.login.QueryAdmin(ctx, p.path, p.query)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%.300s", bytes.TrimSpace(body))
	}
	return body, err
}

func (b *bundler) write(name, content string) {
	if !strings.HasSuffix(name, ".pprof") {
		content = admin.WithoutURLSecrets(content) // an event may quote an error of the remote store
	}
	w, err := b.archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Now()})
	if err == nil {
		_, err = io.WriteString(w, content)
	}
	b.err = cmp.Or(b.err, err)
}
