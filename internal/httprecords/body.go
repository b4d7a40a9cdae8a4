package httprecords

import (
	"errors"
	"mime"
	"net/http"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/httpserver"
)

const (
	bodyBytesMax = 16 << 20
	recordsMax   = 10_000
	// recordBytes is the memory of a record beside its bytes, from its parsing to its line in the response.
	recordBytes = 1 << 10
)

var errTooManyRecords = failf(http.StatusRequestEntityTooLarge, "a request may have at most %d records: send fewer", recordsMax)

// mediaType returns the type of the request's body in lower case, or "".
func mediaType(r *http.Request) string {
	media, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")) //nolint:errcheck // a webhook may have any, or none
	return media
}

// storeBody reads the request's body, and stores the records that parse makes of it. If that fails, none is stored. keeps I6
func (c *call) storeBody(parse func(body []byte, sub *submission) error) ([]outcome, error) {
	limit := min(bodyBytesMax, c.o.Memory.ClaimMax()/8)
	tooLarge := failf(http.StatusRequestEntityTooLarge, "the body exceeds %d bytes", limit)
	if c.r.ContentLength > limit {
		return nil, tooLarge
	}
	if encoding := c.r.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return nil, failf(http.StatusUnsupportedMediaType, "the body has the Content-Encoding %.40q: send it uncompressed", encoding)
	}
	body, claim, err := httpserver.ReadBody(c.w, c.r, limit, c.o.Memory, c.o.Log)
	defer claim.Release()
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return nil, tooLarge
	case errors.Is(err, memory.ErrBusy), errors.Is(err, memory.ErrTooLarge):
		return nil, err
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, failf(http.StatusServiceUnavailable, "the body did not arrive in time")
	case err != nil:
		return nil, badRequest("the body cannot be read: %v", err)
	}
	sub := &submission{bytesMax: 2 * int(limit), claim: func(bytes int) error { return claim.TryGrowTo(int64(len(body) + bytes)) }}
	if err := parse(body, sub); err != nil {
		return nil, err
	}
	return c.store(sub), nil
}

// add counts each record as it is made, because a schema's defaults, a key or a header can make it far larger than its part of the body.
func (sub *submission) add(r *kgo.Record) error {
	sub.records = append(sub.records, r)
	sub.bytes += recordBytes + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		sub.bytes += len(h.Key) + len(h.Value)
	}
	if sub.bytes > sub.bytesMax {
		return failf(http.StatusRequestEntityTooLarge, "the records exceed %d bytes with their keys and headers: send fewer", sub.bytesMax)
	}
	if len(sub.records) == 1 { // the lane claims it
		return nil
	}
	return sub.claim(sub.bytes)
}

// worstFailure gives a request its status: that of a failure which may pass if there is one, so that its sender tries again.
func worstFailure(outcomes []outcome) (worst *failure) {
	for _, o := range outcomes {
		if o.failure != nil && (worst == nil || (o.failure.mayPass() && !worst.mayPass())) {
			worst = o.failure
		}
	}
	return worst
}

// checkPartition refuses a partition that the topic lacks.
func (c *call) checkPartition(n int64) (int32, error) {
	if n < 0 || n >= int64(len(c.topic.Partitions)) {
		f := failf(http.StatusNotFound, "topic %s has no partition %d; its last is %d", c.topic.Name, n, len(c.topic.Partitions)-1)
		f.code = codeNoPartition
		return 0, f
	}
	return int32(n), nil
}
