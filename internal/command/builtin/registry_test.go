package builtin

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/schemaregistry"
)

// namedBrokers is a pool in which the address of a broker says how it behaves.
type namedBrokers struct{}

func (namedBrokers) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	isProbe := bytes.Contains(req.(*private.Message).Body, []byte("/registry:/\n"))
	status := http.StatusOK
	switch {
	case address == "frozen":
		<-ctx.Done()
		return nil, ctx.Err()
	case address == "kafka", address == "dying" && !isProbe:
		return nil, io.EOF
	case address == "off":
		status = schemaregistry.StatusOff
	case address == "isolated" && !isProbe:
		status = http.StatusServiceUnavailable
	}
	return private.AdminResponse(status, []byte(address)), nil
}

func TestRegistryChoosesABroker(t *testing.T) {
	for _, c := range []struct {
		brokers, method, want string
		isAbsent              bool
		wait                  time.Duration
	}{
		{brokers: "kafka off good", method: "GET", want: "good"},
		{brokers: "frozen good", method: "GET", want: "good", wait: headStart},
		{brokers: "dying good", method: "POST", want: "good"},
		{brokers: "isolated good", method: "DELETE", want: "good"},
		{brokers: "dying good", method: "DELETE", want: "may have happened"},
		{brokers: "kafka off", method: "GET", isAbsent: true},
		{brokers: "off frozen", method: "GET", want: "frozen did not answer", isAbsent: true, wait: latecomerWait},
		{brokers: "frozen", method: "GET", want: "no broker answers", wait: searchTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			b, began := NewRegistry(nil), time.Now()
			defer b.Close()
			b.direct = &client.Direct{Pool: namedBrokers{}, Seeds: strings.Fields(c.brokers)}
			response, err := b.send(t.Context(), schemaregistry.Request{Method: c.method, URL: "/subjects/s"})
			got := string(response.Body)
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) || errors.Is(err, ErrNoRegistry) != c.isAbsent || time.Since(began) != c.wait {
				t.Errorf("%+v: got %q after %v", c, got, time.Since(began))
			}
		})
	}
}
