package transfer

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
)

const (
	writesPerRequest = 250 // each write may need an fsync
	// requestOverhead and writeOverhead bound the bytes besides the batches: the header, and the JSON of each write.
	requestOverhead, writeOverhead = 512, 1200
	// assumedRequestBytes is for brokers that do not report their limit. It is a producer's default max.request.size.
	assumedRequestBytes = 1 << 20
)

// A RequestLimit is the lowest socket.request.max.bytes of the target. A broker closes the connection of a larger request.
type RequestLimit struct {
	bytes    int // the limit for requests that can be split
	batchMax int // the limit for a request with a single batch; only reported limits count
}

// RequestLimit asks all brokers for their limit.
func (c *Cluster) RequestLimit(ctx context.Context, v *client.View) (RequestLimit, error) {
	l := RequestLimit{math.MaxInt32, math.MaxInt32}
	for _, address := range v.Addresses() {
		resp, err := c.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
		if err != nil {
			return l, err
		}
		if resp.RequestBytesMax == 0 {
			l.bytes = min(l.bytes, assumedRequestBytes)
		} else {
			l.bytes = min(l.bytes, resp.RequestBytesMax)
			l.batchMax = min(l.batchMax, resp.RequestBytesMax)
		}
	}
	return l, nil
}

// nextRequest returns the first writes that fit into one request, and the rest. It may split a write between two batches.
func (l RequestLimit) nextRequest(writes []Write) (request, rest []Write, _ error) {
	freeBytes := l.bytes - requestOverhead
	for len(writes) > 0 && len(request) < writesPerRequest {
		w := writes[0]
		freeBytes -= writeOverhead
		firstAndEmpty := len(request) == 0 && len(w.Batches) == 0 // it cannot be split, so it is sent whatever the limit
		if len(w.Batches) <= freeBytes || firstAndEmpty {
			request = append(request, w)
			writes = writes[1:]
			freeBytes -= len(w.Batches)
			continue
		}
		size := wholeBatches(w.Batches, freeBytes)
		if size == 0 && len(request) > 0 {
			break
		}
		if size == 0 {
			first, err := record.FirstEntry(w.Batches)
			if err != nil {
				return nil, nil, err
			}
			size = len(first)
			if needed := size + requestOverhead + writeOverhead; needed > l.batchMax {
				return nil, nil, fmt.Errorf("the batch at offset %d of %s does not fit into the cluster's socket.request.max.bytes=%d: "+
					"raise that to %d or more, and run the command again. A broker lowers that setting to half of its memory limit",
					first.BaseOffset(), w.To, l.batchMax, needed)
			}
		}
		request = append(request, w.head(size))
		rest = writes[1:]
		if size < len(w.Batches) {
			rest = slices.Concat([]Write{{To: w.To, Batches: w.Batches[size:], Start: w.Start, Reach: w.Reach}}, rest)
		}
		return request, rest, nil
	}
	return request, writes, nil
}

// wholeBatches returns the size of the first batches that fit into bytesMax.
func wholeBatches(batches []byte, bytesMax int) (size int) {
	for {
		e, err := record.FirstEntry(batches[size:])
		if err != nil || size+len(e) > bytesMax {
			return size
		}
		size += len(e)
	}
}
