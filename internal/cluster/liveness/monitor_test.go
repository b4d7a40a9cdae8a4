package liveness

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

func TestVerdicts(t *testing.T) {
	pings := []kmeta.Feature{{Name: string(private.PingFeature), MaxSupportedVersion: private.FeatureLevel}}
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay([]kmeta.Record{
		&kmeta.RegisterBrokerRecord{BrokerID: 1, IncarnationID: kmeta.UUID{1}, Features: pings},
		&kmeta.RegisterBrokerRecord{BrokerID: 2, IncarnationID: kmeta.UUID{2}},
	}, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	m := NewMonitor(MonitorOptions{Image: func() *metadata.Image { return img }, Local: kmeta.UUID{9}, Probe: func(context.Context, int32) error { return io.EOF }})
	defer m.Wait()
	silenceLimit, reconnectGrace := m.o.Timeout.silence(), m.o.Timeout.reconnectGrace()
	after := func(d time.Duration, id int32, want Contact) {
		t.Helper()
		for range d / Tick {
			m.Tick(t.Context())
		}
		if got := m.Contact(img.Broker(id)); got != want {
			t.Fatalf("broker %d: verdict %d, want %d", id, got, want)
		}
	}
	send := func(conn context.Context, incarnation byte) {
		if _, err := m.Ping(conn, ping{broker: 1, incarnation: kmeta.UUID{incarnation}}.encode()); err != nil {
			t.Fatal(err)
		}
	}
	after(Tick, 1, Unknown)
	after(silenceLimit, 1, Silent) // it died before this controller started
	after(time.Minute, 2, Unknown) // keeps I2
	send(t.Context(), 7)
	after(0, 1, Silent) // that was another process

	conn, hangUp := context.WithCancel(t.Context())
	send(conn, 1)
	hangUp()
	after(reconnectGrace-Tick, 1, Alive)
	after(Tick, 1, Disconnected)

	m.Fenced(img.Broker(1))
	send(t.Context(), 1)
	after(2*silenceLimit-Tick, 1, Alive) // keeps I3
	after(Tick, 1, Silent)
}
