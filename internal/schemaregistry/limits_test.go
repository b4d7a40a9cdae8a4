package schemaregistry

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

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
			if _, refused := errors.AsType[*Error](err); refused || (err != nil) != test.waits {
				t.Errorf("%s %s: %v", test.method, test.url, err)
			}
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
