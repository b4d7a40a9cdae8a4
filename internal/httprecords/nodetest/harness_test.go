package nodetest

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/serde"
	_ "github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A web sends requests with fixed headers.
type web struct {
	t       *testing.T
	url     string
	client  *http.Client
	headers []string // names and values
}

func start(t *testing.T, nodes int, options ...quiretest.Option) (*quiretest.Cluster, web) {
	c := quiretest.StartCluster(t, nodes, append(options, quiretest.With("http.listener", "127.0.0.1:0"))...)
	transport := &http.Transport{TLSClientConfig: c.TLSConfig(), MaxIdleConnsPerHost: 100}
	t.Cleanup(transport.CloseIdleConnections)
	return c, web{t: t, url: c.HTTPURLs()[0], client: &http.Client{Transport: transport}}
}

func kafka(t *testing.T, c *quiretest.Cluster, options ...kgo.Opt) *kgo.Client {
	client := must.Get(kgo.NewClient(c.ClientOptions("", append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)...))
	t.Cleanup(client.Close)
	return client
}

func (w web) with(headers ...string) web {
	w.headers = slices.Concat(w.headers, headers)
	return w
}

func (w web) as(user string) web {
	return w.with("Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user+":pw")))
}

func (w web) typed(media string) web { return w.with("Content-Type", media) }

// open takes "METHOD PATH [BODY]".
func (w web) open(request string) (*http.Response, error) {
	words := append(strings.SplitN(request, " ", 3), "")
	req := must.Get(http.NewRequestWithContext(w.t.Context(), words[0], w.url+words[1], strings.NewReader(words[2])))
	for pair := range slices.Chunk(w.headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	req.Host = req.Header.Get("Host")
	return w.client.Do(req)
}

func (w web) try(request string) (*http.Response, string, error) {
	resp, err := w.open(request)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp, string(body), err
}

func (w web) want(request string, status int, parts ...string) (http.Header, string) {
	w.t.Helper()
	resp, body, err := w.try(request)
	must.Succeed(w.t, err)
	if resp.StatusCode != status || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(body, part) }) {
		w.t.Fatalf("%.200s: got %d %.600s, want %d with %q", request, resp.StatusCode, body, status, parts)
	}
	return resp.Header, body
}

// page returns the values of a GET, and the cursor after them.
func (w web) page(path string) (values []string, cursor string) {
	w.t.Helper()
	header, body := w.want("GET "+path, http.StatusOK)
	for line := range strings.Lines(body) {
		var r serde.JSONRecord
		must.Succeed(w.t, json.Unmarshal([]byte(line), &r))
		values = append(values, *r.Value)
	}
	return values, header.Get("Quire-Cursor")
}

func (w web) wantValues(path, want string) (cursor string) {
	w.t.Helper()
	values, cursor := w.page(path)
	if slices.Sort(values); strings.Join(values, " ") != want {
		w.t.Fatalf("%s: got %q, want %q", path, values, want)
	}
	return cursor
}

// An eventSource reads a stream as a browser does.
type eventSource struct {
	body   io.Closer
	lines  *bufio.Scanner
	lastID string
}

func (w web) events(path, lastID string) (*eventSource, error) {
	resp, err := w.with("Accept", "text/event-stream", "Last-Event-ID", lastID).open("GET " + path)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		defer resp.Body.Close()
		return nil, statusError(resp.StatusCode)
	}
	return &eventSource{resp.Body, bufio.NewScanner(resp.Body), lastID}, nil
}

type statusError int

func (e statusError) Error() string { return http.StatusText(int(e)) }

// next returns false at the end of the stream. An event that is cut off has no effect.
func (s *eventSource) next() (name, data string, ok bool) {
	id := s.lastID
	for s.lines.Scan() {
		switch field, value, _ := strings.Cut(s.lines.Text(), ": "); field {
		case "id":
			id = value
		case "event":
			name = value
		case "data":
			data = value
		case "":
			s.lastID = id
			return name, data, true
		}
	}
	return "", "", false
}

// nextData passes over the events that have only an id.
func (s *eventSource) nextData() string {
	for {
		if name, data, ok := s.next(); !ok || data != "" {
			return name + data
		}
	}
}
