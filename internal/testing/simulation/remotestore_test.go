package simulation

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// The remote store is the directory /store of cluster.remote. Brokers reach it as a directory or through a fakeS3.
const bucketURL = "s3://store?endpoint=http://s3.invalid&path-style=true&region=test&sse=AES256"

const bucketSetting = "remote.log.storage.url=" + bucketURL

// storeSettings makes half of the seeds use S3.
func (c *cluster) storeSettings() []string {
	if c.random.IntN(2) == 0 {
		return nil
	}
	return []string{bucketSetting}
}

// useFakeCredentials keeps the S3 client from looking for real ones.
func useFakeCredentials(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "simulation")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "simulation")
	t.Setenv("AWS_SESSION_TOKEN", "")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
}

func (c *cluster) openRemoteStore(address string) (objectstore.Store, error) {
	if address == bucketURL {
		return objectstore.OpenInMemory(address, fakeS3{c})
	}
	store, err := objectstore.Open(address, c.remote)
	return faultyStore{store, c}, err
}

type storeFault string

const (
	storeRefuses     storeFault = "refuses calls"
	storeLosesAnswer storeFault = "executes calls, and reports failures"
	storeIsSlow      storeFault = "is slow"
	storeHangs       storeFault = "hangs"
	storeGarbles     storeFault = "garbles reads"
)

// A storeOutage affects the calls whose key has a suffix, so that an upload can fail at each of its objects.
type storeOutage struct {
	fault  storeFault
	suffix string
}

var errStoreFault = errors.New("a simulated fault of the remote store")

// storeOutages returns a client that makes the remote store fail now and then, whatever other faults there are.
func (w *workload) storeOutages() func() func() {
	random := w.newRandom()
	faults := []storeFault{storeRefuses, storeLosesAnswer, storeIsSlow, storeHangs, storeGarbles}
	suffixes := []string{"", "", ".log", ".manifest", ".snapshot"}
	return func() func() {
		for w.pause(time.Duration(4000 + random.IntN(8000))) {
			outage := storeOutage{faults[random.IntN(len(faults))], suffixes[random.IntN(len(suffixes))]}
			w.log.Info("SIMULATION: the remote store "+string(outage.fault), "suffix", outage.suffix)
			w.outage.Store(&outage)
			w.pause(time.Duration(random.IntN(5000)))
			w.outage.Store(nil)
			w.log.Info("SIMULATION: the remote store works")
		}
		return func() {}
	}
}

// killDuringUpload kills the leader of erasedTopic while a fakeS3 holds its upload. The next leader abandons that upload, and the
// store then completes it. The checks of the erasure find its records unless a broker deletes them again.
func (s *schedule) killDuringUpload() {
	s.heal()
	s.holdNextUpload.Store(true)
	s.await("a segment of "+erasedTopic+" is uploaded", func() bool { return !s.holdNextUpload.Load() })
	s.note("kill during an upload")
	s.kill(s.leader(erasedTopic))
	s.heal()
}

// callStore runs a call under the present outage. The call returns the bytes that it has read.
func (c *cluster) callStore(ctx context.Context, key string, call func() ([]byte, error)) error {
	var fault storeFault
	if o := c.outage.Load(); o != nil && strings.HasSuffix(key, o.suffix) {
		fault = o.fault
	}
	switch fault {
	case storeRefuses:
		return errStoreFault
	case storeIsSlow:
		timing.Sleep(ctx, 2*time.Second)
	case storeHangs:
		<-ctx.Done()
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	read, err := call()
	if fault == storeGarbles && len(read) > 0 {
		read[len(read)/2] ^= 1
	}
	if fault == storeLosesAnswer {
		return errStoreFault
	}
	return err
}

// A faultyStore is a directory store with outages.
type faultyStore struct {
	objectstore.Store
	c *cluster
}

// run gives up after a while, as the store itself does when it makes no progress.
func (s faultyStore) run(ctx context.Context, key string, call func() ([]byte, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return s.c.callStore(ctx, key, call)
}

func (s faultyStore) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	return s.run(ctx, key, func() ([]byte, error) { return nil, s.Store.Put(ctx, key, content, checksum) })
}

func (s faultyStore) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	return s.run(ctx, key, func() ([]byte, error) { return parts[0], s.Store.Read(ctx, key, pos, parts...) })
}

func (s faultyStore) Delete(ctx context.Context, key string) error {
	return s.run(ctx, key, func() ([]byte, error) { return nil, s.Store.Delete(ctx, key) })
}

// A fakeS3 answers requests in memory.
type fakeS3 struct{ c *cluster }

func (s fakeS3) RoundTrip(req *http.Request) (*http.Response, error) {
	var body []byte
	if req.Body != nil {
		defer req.Body.Close()
		var err error
		if body, err = io.ReadAll(req.Body); err != nil {
			return nil, err
		}
	}
	isSegment := req.Method == http.MethodPut && strings.HasSuffix(req.URL.Path, ".log")
	if isSegment {
		s.c.uploads.Add(1)
		defer s.c.uploads.Add(-1)
	}
	if isSegment && strings.Contains(req.URL.Path, "/"+erasedTopic+"-") && s.c.holdNextUpload.CompareAndSwap(true, false) {
		<-req.Context().Done()
	}
	w := httptest.NewRecorder()
	err := s.c.callStore(req.Context(), req.URL.Path, func() ([]byte, error) {
		err := s.serve(w, req, body)
		return w.Body.Bytes(), err
	})
	if errors.Is(err, errStoreFault) {
		w = httptest.NewRecorder()
		w.WriteHeader(http.StatusServiceUnavailable)
	} else if err != nil {
		if isSegment {
			s.c.uploads.Add(1)
			go s.completeLate(req.URL.Path, body)
		}
		return nil, err
	}
	return w.Result(), nil
}

// completeLate stores an object some time after its client has given up the request.
func (s fakeS3) completeLate(name string, body []byte) {
	defer s.c.uploads.Add(-1)
	if timing.Sleep(s.c.t.Context(), 5*time.Second) {
		s.c.log.Info("SIMULATION: the remote store completes an upload late", "key", name)
		if err := s.put(name, body); err != nil {
			s.c.t.Error(err)
		}
	}
}

func (s fakeS3) put(name string, body []byte) error {
	return cmp.Or(s.c.remote.MkdirAll(path.Dir(name), 0o755), vfs.WriteFile(s.c.remote, name, body))
}

func (s fakeS3) serve(w http.ResponseWriter, req *http.Request, body []byte) error {
	files, name := s.c.remote, req.URL.Path
	if req.Method == http.MethodPut {
		// Servers prove in different ways what they have stored. Without a proof, the client reads the object back.
		switch len(body) % 3 {
		case 0:
			w.Header().Set("X-Amz-Checksum-Crc32c", req.Header.Get("X-Amz-Checksum-Crc32c"))
		case 1:
			w.Header().Set("ETag", fmt.Sprintf(`"%x"`, md5.Sum(body)))
		}
		return s.put(name, body)
	}
	object, err := vfs.ReadFile(files, name)
	switch {
	case err != nil:
		w.WriteHeader(http.StatusNotFound)
	case req.Method == http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
		return files.Remove(name)
	default:
		http.ServeContent(w, req, "", time.Unix(1, 0), bytes.NewReader(object))
	}
	return nil
}
