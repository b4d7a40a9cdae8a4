package nodetest

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// behindProxy passes each request to the next node, whether or not that runs.
func behindProxy(w web, urls []string) web {
	var turn atomic.Int64
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Transport: w.client.Transport, ErrorLog: log.New(new(strings.Builder), "", 0),
		Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(must.Get(url.Parse(urls[int(turn.Add(1))%len(urls)]))) },
	})
	w.t.Cleanup(proxy.Close)
	w.url = proxy.URL
	return w
}

// A ledger has what the senders were told.
type ledger struct {
	mu        sync.Mutex
	stored    map[string]string // the answer, by value
	notStored map[string]bool
}

func (l *ledger) send(w web, value string) (stored bool) {
	resp, body, err := w.try("POST /topics/t?key=" + value + " " + value)
	l.mu.Lock()
	defer l.mu.Unlock()
	if stored = err == nil && resp.StatusCode == http.StatusOK; stored {
		l.stored[value] = strings.TrimSpace(body)
	} else if strings.Contains(body, `"error"`) && !strings.Contains(body, "maybeStored") {
		l.notStored[value] = true
	}
	return stored
}

func (l *ledger) awaitMore(t *testing.T, more int) {
	count := func() int {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.stored)
	}
	for want, end := count()+more, time.Now().Add(2*time.Minute); count() < want; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("no more records are stored")
		}
	}
}

// follow reconnects after any failure, and returns the events up to those with the value "last" in all partitions.
func follow(w web, partitions int) (all []serde.JSONRecord) {
	lastID := ""
	for ended := map[int32]bool{}; len(ended) < partitions && timing.Sleep(w.t.Context(), 10*time.Millisecond); {
		stream, err := w.events("/topics/t", lastID)
		if err != nil {
			if err == statusError(http.StatusGone) {
				w.t.Error("the cursor is refused")
				return all
			}
			continue
		}
		for name, data, ok := stream.next(); ok; name, data, ok = stream.next() {
			var r serde.JSONRecord
			if name != "" || json.Unmarshal([]byte(data), &r) != nil {
				continue
			}
			if all = append(all, r); *r.Value == "last" {
				ended[r.Partition] = true
			}
			if len(ended) == partitions || len(all)%40 == 0 { // so that it moves to each node
				break
			}
		}
		lastID = stream.lastID
		stream.body.Close() //nolint:errcheck // its node may be dead
	}
	return all
}

// keeps I1, I3
func TestEachNodeIsKilledInTurn(t *testing.T) {
	const partitions = 4
	c, direct := start(t, 3, append(secured(), quiretest.WithTLS(), quiretest.WithTopic("t", partitions))...)
	w := behindProxy(direct, c.HTTPURLs())
	events := make(chan []serde.JSONRecord, 1)
	go func() { events <- follow(w.as("reader"), partitions) }()

	l := &ledger{stored: map[string]string{}, notStored: map[string]bool{}}
	var senders sync.WaitGroup
	var done atomic.Bool
	defer senders.Wait()
	defer done.Store(true)
	for sender := range 4 {
		senders.Go(func() {
			for n := 0; !done.Load() && timing.Sleep(t.Context(), 10*time.Millisecond); n++ {
				l.send(w.as("writer"), fmt.Sprint(sender, "-", n))
			}
		})
	}
	for id := 1; id <= 3; id++ {
		l.awaitMore(t, 50)
		c.Kill(id)
		l.awaitMore(t, 50)
		c.Restart(id)
	}
	done.Store(true)
	senders.Wait()
	for n := range partitions {
		for stored := false; !stored; timing.Sleep(t.Context(), 10*time.Millisecond) {
			resp, _, err := w.as("writer").try(fmt.Sprintf("POST /topics/t?partition=%d last", n))
			stored = err == nil && resp.StatusCode == http.StatusOK
		}
	}

	streamed, next := map[string]string{}, map[int32]int64{}
	for _, r := range <-events {
		if r.Offset != next[r.Partition] || (streamed[*r.Value] != "" && *r.Value != "last") {
			t.Fatalf("the stream has %s at offset %d of partition %d, after offset %d",
				*r.Value, r.Offset, r.Partition, next[r.Partition]-1)
		}
		next[r.Partition]++
		streamed[*r.Value] = fmt.Sprintf(`{"partition":%d,"offset":%d}`, r.Partition, r.Offset)
	}
	for _, r := range c.Records("t", len(streamed)) {
		value, place := string(r.Value), fmt.Sprintf(`{"partition":%d,"offset":%d}`, r.Partition, r.Offset)
		if value != "last" && (streamed[value] != place || l.notStored[value]) {
			t.Errorf("%s is at %s; the stream has it at %q; it was called not stored: %v",
				value, place, streamed[value], l.notStored[value])
		}
	}
	for value, place := range l.stored {
		if streamed[value] != place {
			t.Errorf("%s was stored at %s, but is at %q", value, place, streamed[value])
		}
	}
}
