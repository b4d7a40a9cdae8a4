package objectstore

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A mockS3 serves PutObject, GetObject and DeleteObject.
type mockS3 struct {
	checks, etags, corrupts bool
	busy                    int // requests to refuse with 503

	mu      sync.Mutex
	objects sync.Map
	gets    int
}

func (m *mockS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	const crcHeader = "X-Amz-Checksum-Crc32c"
	m.mu.Lock()
	defer m.mu.Unlock()
	body, err := io.ReadAll(r.Body)
	if m.corrupts && len(body) > 0 {
		body[0]++
	}
	crc := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, Checksum(0, body)))
	switch object, found := m.objects.Load(r.URL.Path); {
	case err != nil || m.busy > 0:
		m.busy--
		w.WriteHeader(http.StatusServiceUnavailable)
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=test/") || !strings.HasPrefix(r.URL.Path, "/bucket/prefix/"):
		w.WriteHeader(http.StatusForbidden)
	case r.Method == http.MethodPut && m.checks && crc != r.Header.Get(crcHeader):
		w.WriteHeader(http.StatusBadRequest)
	case r.Method == http.MethodPut:
		if m.objects.Store(r.URL.Path, body); m.checks {
			w.Header().Set(crcHeader, crc)
		}
		if m.etags {
			w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
		}
	case !found:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodDelete:
		m.objects.Delete(r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	default:
		m.gets++
		http.ServeContent(w, r, "", time.Unix(1, 0), bytes.NewReader(object.([]byte)))
	}
}

// isolate leaves static credentials as the only ones that the SDK can find.
func isolate(t *testing.T) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_SHARED_CREDENTIALS_FILE": t.TempDir() + "/none", "AWS_CONFIG_FILE": t.TempDir() + "/none",
	} {
		t.Setenv(name, value)
	}
}

func open(t *testing.T, address string) Store {
	s, err := Open(address, vfs.OS())
	must.Succeed(t, err)
	t.Cleanup(s.Close)
	return s
}

const bucketAt = "s3://bucket/prefix?region=test&path-style=true&endpoint="

func serve(t *testing.T, h http.Handler) Store {
	isolate(t)
	server := httptest.NewServer(h)
	t.Cleanup(server.Close)
	return open(t, bucketAt+server.URL)
}

func TestLifeOfAnObject(t *testing.T) {
	for name, s := range map[string]Store{
		"directory": open(t, "file://"+t.TempDir()), "S3": serve(t, &mockS3{checks: true, busy: 1}), "S3 without checksums": serve(t, &mockS3{}),
	} {
		t.Run(name, func(t *testing.T) {
			ctx, p := t.Context(), make([]byte, 3)
			must.Succeed(t, Probe(ctx, s, "test"), PutBytes(ctx, s, "a/empty", nil), PutBytes(ctx, s, "a/b", []byte("0123456")), s.Read(ctx, "a/b", 2, p[:1], p[1:]))
			if string(p) != "234" || s.Read(ctx, "a/b", 5, p) == nil {
				t.Errorf("read %q, or beyond the end", p)
			}
			if must.Succeed(t, s.Delete(ctx, "a/b"), s.Delete(ctx, "a/b"), s.Delete(ctx, "c/d")); s.Read(ctx, "a/b", 0, p) == nil {
				t.Error("read a deleted object")
			}
		})
	}
}

func TestPutIsVerified(t *testing.T) {
	for _, m := range []*mockS3{{}, {checks: true}, {corrupts: true}, {checks: true, corrupts: true}, {etags: true}, {etags: true, corrupts: true}} {
		err := PutBytes(t.Context(), serve(t, m), "a", []byte("content"))
		if m.mu.Lock(); (err != nil) != m.corrupts || (m.gets == 0) != (m.checks || m.etags && !m.corrupts) {
			t.Errorf("checks %v, corrupts %v: %v after %d reads", m.checks, m.corrupts, err, m.gets)
		}
		m.mu.Unlock()
	}
}

func TestOnlyAStalledReadTimesOut(t *testing.T) {
	isolate(t)
	for pause, want := range map[time.Duration]error{stallTimeout / 2: nil, 2 * stallTimeout: errStalled} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer client.Close()
			s := open(t, bucketAt+"http://127.0.0.1")
			s.(*bucket).transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return client, nil }
			result := make(chan error)
			go func() { result <- s.Read(t.Context(), "a", 0, make([]byte, 3)) }()
			go io.Copy(io.Discard, server)
			synctest.Wait()
			for _, part := range []string{"HTTP/1.1 206 OK\r\nContent-Length: 3\r\nLast-Modified: " + http.TimeFormat + "\r\n\r\n", "a", "b", "c"} {
				_, _ = io.WriteString(server, part) // fails once the reader has given up
				time.Sleep(pause)
			}
			if err := <-result; !errors.Is(err, want) {
				t.Errorf("with pauses of %v: %v", pause, err)
			}
		})
	}
}

func TestMissingCredentialsAreNamed(t *testing.T) {
	s := serve(t, &mockS3{})
	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	for _, err := range []error{Probe(t.Context(), s, "test"), s.Read(t.Context(), "a", 0, []byte{0}), s.Delete(t.Context(), "a")} {
		if err == nil || !strings.Contains(err.Error(), "no credentials") {
			t.Error(err)
		}
	}
}

func TestInvalidURL(t *testing.T) {
	isolate(t)
	const endpoint = "?endpoint=http://127.0.0.1"
	for address, want := range map[string]string{
		"file://":                                                    "expected s3://",
		"s3://id:secret@bucket" + endpoint:                           "credentials",
		"s3://bucket" + endpoint + "/path":                           "the endpoint",
		"s3://bucket" + endpoint + "&key=secret":                     `"key"`,
		"s3://bucket" + endpoint + "&path-style=1":                   "path-style",
		"s3://bkt/p&endpoint=http://127.0.0.1:24000&path-style=true": `follow a "?"`,
		"s3://bucket" + endpoint + "&sse=aes":                        "AES256, aws:kms",
		"s3://bucket" + endpoint + "&sse-kms-key-id=k":               "needs sse=aws:kms",
		"s3://bkt&region=x":                                          `follow a "?"`,
		"s3://bkt/p?endpoint=":                                       "endpoint is empty",
		"s3://bkt/p?region=a&region=b":                               "repeated",
		"s3://bkt/p?region=a,path-style=true":                        `with "&"`,
		"s3://127.0.0.1:24000/bkt":                                   "not by the server",
		"s3://bkt/p" + endpoint + ":24000?path-style=true":           `second "?"`,
		"s3://bkt/p " + endpoint:                                     "space",
		"s3://bkt/p" + endpoint + " &region=x":                       "space",
		"s3://bkt/p#comment":                                         "comment",
		"file://tmp/x/store":                                         "file:///tmp/x/store",
	} {
		if _, err := Open(address, vfs.OS()); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", address, err)
		}
	}
}

func TestETagDoesNotHideAWrongChecksum(t *testing.T) {
	if serve(t, &mockS3{etags: true}).Put(t.Context(), "a", io.NewSectionReader(strings.NewReader("a"), 0, 1), 1) == nil {
		t.Error("content that changed after its checksum was taken is accepted")
	}
}

func TestMissingDirectoryIsNotAnEmptyStore(t *testing.T) {
	s := open(t, "file://"+t.TempDir()+"/unmounted")
	for _, err := range []error{PutBytes(t.Context(), s, "a/b", nil), s.Read(t.Context(), "a/b", 0, []byte{0}), s.Delete(t.Context(), "a/b")} {
		if err == nil || !strings.Contains(err.Error(), "mount its disk") {
			t.Error(err)
		}
	}
}

// A hungProvider is like a credential_process that does not exit.
type hungProvider struct {
	credentials.Static
	release chan struct{}
	calls   atomic.Int32
}

func (p *hungProvider) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	p.calls.Add(1)
	<-p.release
	return credentials.Value{AccessKeyID: "id", SecretAccessKey: "secret"}, nil
}

// The SDK holds a lock during a lookup, for which other calls wait whatever their context says.
func TestHungCredentialLookupEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &hungProvider{release: make(chan struct{})}
		chain, began := credentials.New(&credentialChain{sources: []*credentialSource{{Provider: p, name: "a process"}}}), time.Now()
		for range 10 {
			if v, err := chain.GetWithContext(nil); v.AccessKeyID != "" || time.Since(began) >= stallTimeout || err == nil {
				t.Errorf("%q after %v", v.AccessKeyID, time.Since(began))
			}
		}
		close(p.release)
		synctest.Wait()
		if v, err := chain.GetWithContext(nil); v.AccessKeyID != "id" || p.calls.Load() != 1 {
			t.Errorf("%q, %v after %d lookups", v.AccessKeyID, err, p.calls.Load())
		}
	})
}

func TestUnusualURL(t *testing.T) {
	isolate(t)
	for _, address := range []string{"file://.", "s3://bkt/region=eu/a b&c?endpoint=http://127.0.0.1"} {
		open(t, address)
	}
}

func TestCredentialVariables(t *testing.T) {
	s := serve(t, &mockS3{})
	t.Setenv("AWS_ACCESS_KEY_ID", "test\r\n")
	must.Succeed(t, Probe(t.Context(), s, "test"))
	s = serve(t, &mockS3{})
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	if err := Probe(t.Context(), s, "test"); err == nil || !strings.Contains(err.Error(), "secret access key is missing") {
		t.Error(err)
	}
}

func TestOnlyAMissingOrShortObjectIsDamaged(t *testing.T) {
	ctx, p := t.Context(), make([]byte, 2)
	for _, s := range []Store{open(t, "file://"+t.TempDir()), serve(t, &mockS3{})} {
		must.Succeed(t, PutBytes(ctx, s, "a", []byte{0}))
		for _, err := range []error{s.Read(ctx, "b", 0, p), s.Read(ctx, "a", 0, p), s.Read(ctx, "a", 5, p)} {
			if !Damaged(err) {
				t.Errorf("%T: %v", s, err)
			}
		}
	}
	refuses := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	for _, s := range []Store{open(t, "file://"+t.TempDir()+"/unmounted"), serve(t, refuses)} {
		if err := s.Read(ctx, "a", 0, p); err == nil || Damaged(err) {
			t.Errorf("%T: %v", s, err)
		}
	}
}

func TestProbeRemovesALateProbe(t *testing.T) {
	dir := t.TempDir()
	must.Succeed(t, os.WriteFile(dir+"/probe-test", nil, 0o644), Probe(t.Context(), open(t, "file://"+dir), "test"), os.Remove(dir))
}
