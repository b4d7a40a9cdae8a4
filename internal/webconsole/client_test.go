package webconsole_test

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/quiretest"

	"github.com/quire-log/quire/internal/testing/must"
)

// A console sends requests with fixed headers.
type console struct {
	t       testing.TB
	url     string
	client  *http.Client // nil: the default
	headers []string     // names and values
}

func start(t testing.TB, options ...quiretest.Option) (*quire.Node, console) {
	n := quiretest.Start(t, append([]quiretest.Option{
		quiretest.With("console.listener", "127.0.0.1:0"), quiretest.With("offsets.topic.num.partitions", "1"), func(o *quire.Options) { o.Log = nil },
		quiretest.With("schema.registry.listener", ""),
	}, options...)...)
	return n, console{t: t, url: n.ConsoleURL()}
}

func kafka(t testing.TB, address string, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.RequestRetries(3000), kgo.UnknownTopicRetries(-1), kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }))...)
	must.Succeed(t, err)
	t.Cleanup(c.Close)
	return c
}

func commit(t testing.TB, c *kgo.Client, group, topic string, partitions int32) {
	var offsets kadm.Offsets
	for p := range partitions {
		offsets.AddOffset(topic, p, 0, -1)
	}
	must.Succeed(t, kadm.NewClient(c).CommitAllOffsets(t.Context(), group, offsets))
}

func (c console) with(headers ...string) console {
	c.headers = headers
	return c
}

func (c console) as(user, password string) console {
	if groups, isMember := strings.CutPrefix(user, memberOf); isMember {
		return c.with("Authorization", "Bearer "+tokenOf(groups))
	}
	return c.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":"+password)))
}

// send takes "METHOD PATH [BODY]".
func (c console) send(request string) (*http.Response, string) {
	c.t.Helper()
	words := append(strings.SplitN(request, " ", 3), "")
	req, err := http.NewRequestWithContext(c.t.Context(), words[0], c.url+"/api/v1"+words[1], strings.NewReader(words[2]))
	must.Succeed(c.t, err)
	req.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(c.headers); i += 2 {
		req.Header.Set(c.headers[i], c.headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := cmp.Or(c.client, http.DefaultClient).Do(req)
	must.Succeed(c.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must.Succeed(c.t, err)
	return resp, string(body)
}

func (c console) mismatch(request string, status int, text string) error {
	if resp, body := c.send(request); resp.StatusCode != status || !strings.Contains(body, text) {
		return fmt.Errorf("%.200s %q: got %d %.600s, want %d with %s", request, c.headers, resp.StatusCode, body, status, text)
	}
	return nil
}

func (c console) want(request string, status int, text string) {
	c.t.Helper()
	if err := c.mismatch(request, status, text); err != nil {
		c.t.Error(err)
	}
}

// await repeats a request for longer than findings are cached.
func (c console) await(request string, status int, text string) {
	c.t.Helper()
	err := c.mismatch(request, status, text)
	for began := time.Now(); err != nil && time.Since(began) < 90*time.Second; err = c.mismatch(request, status, text) {
		time.Sleep(10 * time.Millisecond)
	}
	must.Succeed(c.t, err)
}

func (c console) get(path string, v any) {
	c.t.Helper()
	resp, body := c.send("GET " + path)
	if resp.StatusCode != http.StatusOK {
		c.t.Fatalf("%s: %s", path, body)
	}
	must.Succeed(c.t, json.Unmarshal([]byte(body), v))
}
