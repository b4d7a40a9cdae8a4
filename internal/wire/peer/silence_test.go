package peer

import (
	"context"
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker takes ten seconds to answer. Only a request that is safe to repeat may give up on it. keeps I5
func TestSilenceEndsOnlyRepeatableRequests(t *testing.T) {
	for key, want := range map[kmsg.Key]error{kmsg.ListOffsets: os.ErrDeadlineExceeded, kmsg.WriteTxnMarkers: nil} {
		synctest.Test(t, func(t *testing.T) {
			const delay = 10 * time.Second
			client, broker := net.Pipe()
			go func() {
				defer broker.Close()
				buf := make([]byte, 1024)
				for i, resp := range []kmsg.Response{&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{{ApiKey: key.Int16()}}}, key.Response()} {
					if _, err := broker.Read(buf); err != nil {
						return
					}
					time.Sleep(time.Duration(i) * delay)
					if _, err := broker.Write(frame(buf[8:12], resp)); err != nil {
						return
					}
				}
			}()
			d := &Dialer{Dial: func(context.Context, string, string) (net.Conn, error) { return client, nil }}
			conn, err := d.Connect(t.Context(), "broker:9092")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Request(t.Context(), key.Request()); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", key.Name(), err, want)
			}
			conn.Close()
			time.Sleep(delay) // the broker's goroutine ends
		})
	}
}
