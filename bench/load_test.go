package bench

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/wire/peer"
)

// A round of load ends after roundTime, or after roundBytes were written, so that it does not measure the disk.
const (
	roundTime  = 1500 * time.Millisecond
	roundBytes = 512 << 20
)

// A stream is one connection that repeats one request.
type stream struct {
	node    int
	request kmsg.Request
}

// A figure is one measurement of a round.
type figure struct {
	unit  string
	value float64
}

// An outcome is what a round of load did.
type outcome struct {
	seconds, cpu float64
	latencies    []time.Duration // of every request, ascending
}

func (o outcome) p50() figure {
	return figure{"p50 ms", o.latencies[len(o.latencies)/2].Seconds() * 1000}
}

func (o outcome) p99() figure {
	return figure{"p99 ms", o.latencies[len(o.latencies)*99/100].Seconds() * 1000}
}

func (o outcome) perRequest() []figure {
	n := float64(len(o.latencies))
	return []figure{{"requests/s", n / o.seconds}, {"CPU µs/request", o.cpu * 1e6 / n}, o.p99()}
}

func (o outcome) perByte(bytes int) []figure {
	return []figure{{"MB/s", float64(bytes) / 1e6 / o.seconds}, {"CPU s/GiB", o.cpu * (1 << 30) / float64(bytes)}}
}

func (c *cluster) measure(work func()) outcome {
	began, before := time.Now(), c.cpu()
	work()
	return outcome{seconds: time.Since(began).Seconds(), cpu: c.cpu() - before}
}

// drive runs the streams for a round, each with inFlight unanswered requests.
func (c *cluster) drive(streams []stream, inFlight int) outcome {
	conns, latencies := make([]net.Conn, len(streams)), make([][]time.Duration, len(streams))
	for i, s := range streams {
		conns[i] = c.connect(s.node)
		defer conns[i].Close()
	}
	o := c.measure(func() {
		var clients errgroup.Group
		end := time.Now().Add(roundTime)
		for i, s := range streams {
			clients.Go(func() (err error) {
				latencies[i], err = s.repeat(conns[i], inFlight, end, roundBytes/len(streams)/len(c.nodes))
				return err
			})
		}
		c.must(clients.Wait())
	})
	o.latencies = slices.Concat(latencies...)
	slices.Sort(o.latencies)
	return o
}

// connect returns a connection that the node has answered once.
func (c *cluster) connect(id int) net.Conn {
	conn := dial(c.b, c.nodes[id])
	_, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), 1))
	c.must(err)
	answer(c.b, conn, make([]byte, 1024))
	return conn
}

func (s stream) repeat(conn net.Conn, inFlight int, end time.Time, bytesMax int) (latencies []time.Duration, _ error) {
	frame, in := kmsg.NewRequestFormatter().AppendRequest(nil, s.request, 1), bufio.NewReader(conn)
	sentAt, buf := make([]time.Time, inFlight), make([]byte, 4)
	for sent := 0; ; {
		for ; sent < len(latencies)+inFlight && sent*len(frame) < bytesMax && time.Now().Before(end); sent++ {
			sentAt[sent%inFlight] = time.Now()
			if _, err := conn.Write(frame); err != nil {
				return nil, err
			}
		}
		if sent == len(latencies) {
			return latencies, nil
		}
		if _, err := io.ReadFull(in, buf[:4]); err != nil {
			return nil, err
		}
		size := int(binary.BigEndian.Uint32(buf))
		buf = slices.Grow(buf[:0], size)[:size]
		if _, err := io.ReadFull(in, buf); err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(sentAt[len(latencies)%inFlight]))
		if err := s.check(buf); err != nil {
			return nil, err
		}
	}
}

// check returns the error in a response.
func (s stream) check(response []byte) error {
	resp, err := peer.DecodeResponse(s.request, 1, response)
	if err != nil {
		return err
	}
	switch r := resp.(type) {
	case *kmsg.ProduceResponse:
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.OffsetCommitResponse:
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	case *kmsg.FetchResponse:
		p, want := r.Topics[0].Partitions[0], int(s.request.(*kmsg.FetchRequest).MaxBytes)
		if len(p.RecordBatches) < want*95/100 {
			return fmt.Errorf("fetched %d of %d bytes, error code %d", len(p.RecordBatches), want, p.ErrorCode)
		}
	}
	return nil
}
