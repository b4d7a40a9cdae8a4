package objectstore

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// confine lets a store connect only to the given mocks.
func confine(t *testing.T, s Store, mocks ...*httptest.Server) {
	transport := s.(*bucket).transport
	transport.Proxy, transport.DialContext = nil, func(ctx context.Context, network, address string) (net.Conn, error) {
		for _, m := range mocks {
			if address == m.Listener.Addr().String() {
				return new(net.Dialer).DialContext(ctx, network, address)
			}
		}
		t.Error("a connection to", address)
		return nil, errors.New("not a mock")
	}
}

func TestAnExplicitEndpointIsKept(t *testing.T) {
	isolate(t)
	t.Setenv("AWS_REGION", "us-west-2")
	var host atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host.Store(r.Host)
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	for _, endpoint := range []string{"s3.eu-west-1.amazonaws.com", "s3.dualstack.eu-west-1.amazonaws.com", "s3-fips.us-east-2.amazonaws.com", "bucket.vpce-1a.s3.eu-west-1.vpce.amazonaws.com"} {
		s := open(t, "s3://bkt?path-style=true&endpoint=http://"+endpoint)
		transport := s.(*bucket).transport // every name leads to the mock, and none is resolved
		transport.Proxy, transport.DialContext = nil, func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		}
		if must.Succeed(t, s.Delete(t.Context(), "a")); host.Load() != endpoint {
			t.Errorf("a request for %s went to %s", endpoint, host.Load())
		}
	}
}

func TestServerSideEncryption(t *testing.T) {
	isolate(t)
	const key = "arn:aws:kms:eu-west-1:1:key/k"
	for parameters, want := range map[string]string{"": " ", "&sse=AES256": "AES256 ", "&sse=aws:kms": "aws:kms ", "&sse=aws:kms:dsse&sse-kms-key-id=" + key: "aws:kms:dsse " + key} {
		m := &mockS3{}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			got := r.Header.Get("X-Amz-Server-Side-Encryption") + " " + r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id")
			if put := r.Method == http.MethodPut; put && got != want || !put && got != " " { // S3 refuses the headers on a read
				t.Errorf("%s with %q has %q", r.Method, parameters, got)
			}
			m.ServeHTTP(w, r)
		}))
		t.Cleanup(server.Close)
		must.Succeed(t, Probe(t.Context(), open(t, bucketAt+server.URL+parameters), "test"))
	}
}

func TestMissingObjectWithoutListPermission(t *testing.T) {
	m, ctx := &mockS3{}, t.Context()
	s := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, found := m.objects.Load(r.URL.Path); found || r.Method != http.MethodGet {
			m.ServeHTTP(w, r)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprintf(w, "<Error><Code>AccessDenied</Code><Message>not authorized for %s</Message></Error>", r.URL.Path)
	}))
	if err := s.Read(ctx, "a", 0, []byte{0}); Damaged(err) || !errors.Is(err, ErrDeniedOrMissing) {
		t.Error("while nothing can be read:", err)
	}
	must.Succeed(t, PutBytes(ctx, s, OwnerKey, []byte{0}))
	if err := s.Read(ctx, "a", 0, []byte{0}); !Damaged(err) || !strings.Contains(err.Error(), "s3:ListBucket") {
		t.Error("while the owner object can be read:", err)
	}
	if err := s.Read(ctx, "kms:Decrypt", 0, []byte{0}); Damaged(err) || errors.Is(err, ErrDeniedOrMissing) {
		t.Error("without the encryption key:", err)
	}
}
