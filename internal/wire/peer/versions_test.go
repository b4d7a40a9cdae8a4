package peer

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

func imageOf(t *testing.T, recs ...kmeta.Record) func() *metadata.Image {
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(recs, 10, 1)
	if err != nil {
		t.Fatal(err)
	}
	return func() *metadata.Image { return img }
}

func TestMetadataVersionLimitsRequests(t *testing.T) {
	for release, want := range map[string][2]int16{"3.3": {13, 7}, "3.5-IV0": {14, 8}, "3.6": {15, 8}, "3.7": {16, 8}, "3.9": {17, 9}, "4.0": {17, 10}, "4.1": {18, 10}, "4.3": {18, 11}} {
		level, err := metadata.ParseMetadataVersion(release)
		if err != nil {
			t.Fatal(err)
		}
		for i, req := range []kmsg.Request{kmsg.NewPtrFetchRequest(), kmsg.NewPtrListOffsetsRequest()} {
			closed, _ := net.Pipe()
			closed.Close()
			c := Conn{conn: closed, format: kmsg.NewRequestFormatter(), versions: map[int16]int16{req.Key(): 99},
				image: imageOf(t, &kmeta.FeatureLevelRecord{Name: metadata.MetadataVersion, FeatureLevel: level})}
			if c.Request(t.Context(), req); req.GetVersion() != want[i] {
				t.Errorf("%s: %T has version %d, want %d", release, req, req.GetVersion(), want[i])
			}
		}
	}
}

func TestKafkaGetsNoPrivateRequest(t *testing.T) {
	d := &Dialer{Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
	brokers := NewBrokers(d, "L", imageOf(t, &kmeta.RegisterBrokerRecord{BrokerID: 1, EndPoints: []kmeta.Endpoint{{Name: "L"}}}))
	query := private.AdminRequest("/events", nil)
	if _, err := brokers.Request(t.Context(), 1, query); err == nil || !strings.Contains(err.Error(), "runs Apache Kafka") {
		t.Error(err)
	}
}

func TestConnectTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dialer{ConnectTimeout: time.Minute, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		began := time.Now()
		if _, err := d.Connect(t.Context(), "a"); err == nil || time.Since(began) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestANodeThatIsSlowToAcceptGetsMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := Dialer{Silence: time.Minute, ConnectTimeout: time.Second, Dial: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			time.AfterFunc(3*time.Second, func() { serveAsBroker(far, 0, 0) })
			return near, nil
		}}
		for attempt, succeeds := range []bool{false, false, true, true} {
			conn, err := d.Connect(t.Context(), "a")
			if (err == nil) != succeeds {
				t.Fatalf("attempt %d: %v", attempt, err)
			}
			if err == nil {
				conn.Close()
			}
		}
	})
}

func TestOldFetchHasNoNewerTags(t *testing.T) {
	encode := func(tagged bool) string {
		req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
		if tagged {
			req.ReplicaState.ID, p.HighWatermark, p.ReplicaDirectoryID = 1, 5, [16]byte{1}
		}
		req.Topics = []kmsg.FetchRequestTopic{{Partitions: []kmsg.FetchRequestTopicPartition{p}}}
		closed, _ := net.Pipe()
		closed.Close()
		c := Conn{conn: closed, format: kmsg.NewRequestFormatter(), versions: map[int16]int16{req.Key(): 13}}
		c.Request(t.Context(), req)
		return string(c.out)
	}
	if got, want := encode(true), encode(false); got != want {
		t.Errorf("sent %x, want %x", got, want)
	}
}
