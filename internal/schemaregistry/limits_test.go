package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestCheapRequestsDoNotWaitForCostlyOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, r := newMemoryTopic(t), New(Options{})
		large := recordSchema(strings.Repeat("x", cheapSteps*bytesPerStep))
		m.expect("POST", "/subjects/small/versions", recordSchema(1), `"id":1`)
		m.expect("POST", "/subjects/large/versions", large, `"id":2`)
		m.expect("POST", "/subjects/large/versions", recordSchema(2), `"id":3`) // a small request that is costly
		for range computingMax {
			must.Succeed(t, r.costly.acquire(t.Context()))
		}
		for _, test := range []struct {
			method, url, body string
			waits             bool
		}{
			{"GET", "/schemas/ids/1?format=resolved", "", false},
			{"POST", "/subjects/small", recordSchema(1), false},
			{"POST", "/subjects/small/versions", recordSchema(3), false},
			{"GET", "/schemas/ids/2?format=resolved", "", true},
			{"POST", "/subjects/large", large, true},
			{"POST", "/compatibility/subjects/large/versions/1", recordSchema(3), true},
		} {
			c, err := newCall(acl.Session{}, Request{test.method, test.url, []byte(test.body)})
			must.Succeed(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
			_, err = r.decide(ctx, c, m.state)
			cancel()
			if (test.waits && !errors.Is(err, errBusy)) || (!test.waits && err != nil) {
				t.Errorf("%s %s: %v", test.method, test.url, err)
			}
		}
	})
}

// keeps I9
func TestOnlyAFewLargeBodiesAreReadAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHandler(New(Options{Memory: memory.NewBudget(1 << 30).WithRequests(1)}), ListenerOptions{
			Listeners: func() []httpserver.Listener { return nil }, Exposure: httpserver.Exposure{Loopback: true},
		})
		post := func(body io.Reader) *httptest.ResponseRecorder {
			response := httptest.NewRecorder()
			h.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), "POST", "/no/such/route", body))
			return response
		}
		large := strings.Repeat(" ", 2*httpserver.FreeBytes)
		stalled, resume := io.Pipe()
		go post(io.MultiReader(strings.NewReader(large), stalled))
		synctest.Wait()

		if got := post(strings.NewReader("{}")); got.Code != http.StatusNotFound {
			t.Errorf("a small request beside stalled large ones: %d %s", got.Code, got.Body)
		}
		waiting := strings.NewReader(large)
		answered := make(chan *httptest.ResponseRecorder, 1)
		go func() { answered <- post(waiting) }()
		synctest.Wait()
		if len(answered) > 0 || waiting.Len() == 0 {
			t.Errorf("one more large request did not wait, and has %d bytes unread", waiting.Len())
		}
		must.Succeed(t, resume.Close())
		if got := <-answered; got.Code != http.StatusNotFound {
			t.Errorf("a large request after the others have ended: %d %s", got.Code, got.Body)
		}
	})
}

func TestAPageOfSchemasIsBounded(t *testing.T) {
	m := newMemoryTopic(t)
	for i := range 1010 {
		m.expect("POST", fmt.Sprintf("/subjects/s%d/versions", i), recordSchema(1), `"id":1`)
	}
	for url, want := range map[string]int{"/schemas": 1000, "/schemas?limit=5000": 1000, "/schemas?offset=1000": 10} {
		if got := strings.Count(string(m.serve("GET", url, "").Body), `"guid"`); got != want {
			t.Errorf("%s lists %d schemas, want %d", url, got, want)
		}
	}
}

func TestParsingIsChargedByTokens(t *testing.T) {
	m, r := newMemoryTopic(t), New(Options{Memory: memory.NewBudget(64 << 20)})
	register := func(text string) error {
		body := fmt.Appendf(nil, `{"schemaType":"PROTOBUF","schema":"option (a) = {b:[%s]}; message A {}"}`, text)
		_, err := r.decide(t.Context(), must.Get(newCall(acl.Session{}, Request{"POST", "/subjects/s/versions", body})), m.state)
		return err
	}
	must.Succeed(t, register(strings.Repeat("x", 200_000)))
	if err := register(strings.Repeat("1,", 100_000) + "1"); asError(err).Code != codeTooLarge {
		t.Errorf("many short tokens: %v", err)
	}
	if s := r.options.Memory.Schemas.Stats(); s.Used != 0 || s.Refusals != 1 {
		t.Errorf("afterwards: %+v", s)
	}
}

func TestADeletedSubjectLeavesNoRecord(t *testing.T) {
	m := newMemoryTopic(t)
	m.expect("POST", "/subjects/gone/versions", recordSchema(1), `"id":1`)
	m.expect("DELETE", "/subjects/gone", "", "[1]")
	m.expect("DELETE", "/subjects/gone?permanent=true", "", "[1]")
	compacted := map[string][]byte{}
	for _, r := range m.records {
		compacted[string(r.Key)] = r.Value
	}
	for key, value := range compacted {
		if value != nil && strings.Contains(key, "gone") {
			t.Errorf("%s stays in the topic", key)
		}
	}
}
