package transfer

import (
	"context"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
)

// A disconnectingBroker closes the connection on its first private requests, as Kafka does on all of them.
type disconnectingBroker struct{ disconnects int }

func (b *disconnectingBroker) Request(_ context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() != private.BackupKey {
		return req.ResponseKind(), nil
	}
	if b.disconnects > 0 {
		b.disconnects--
		return nil, io.EOF
	}
	return &private.Message{APIKey: private.BackupKey, Body: []byte("{}")}, nil
}

func TestAFewLostResponsesDoNotMakeABrokerUnsupported(t *testing.T) {
	const address = "broker:9092"
	view := &client.View{Brokers: map[int32]string{1: address}}
	for disconnects, want := range map[int]string{0: "", 3: "", 4: address} {
		got, err := NewCluster(&disconnectingBroker{disconnects}, nil).FindUnsupportedBroker(t.Context(), view)
		if got != want || err != nil {
			t.Errorf("after %d disconnects: got %q and %v, want %q", disconnects, got, err, want)
		}
	}
}
