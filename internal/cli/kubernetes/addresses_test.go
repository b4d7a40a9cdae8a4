package kubernetes

import (
	"context"
	"net"
	"os"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyThePodItselfAnswersAtItsLastAddress(t *testing.T) {
	asking, asked := newPod(t, three(), "q-0", nil), newPod(t, three(), "q-1", nil)
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))
	_, port, err := net.SplitHostPort(l.Addr().String())
	expect(t, err, "")
	defer (&probes{flags: asked.probeFlags(1)}).serve(l, asked.log)()
	expect(t, asked.write(stoppingFile, nil), "")

	_, err = asking.askByLastAddress(t.Context(), 1, port)
	expect(t, err, "does not exist")

	same := func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
	gone := func(context.Context, string) ([]string, error) { return nil, &net.DNSError{IsNotFound: true} }
	expect(t, asking.rememberAddresses(t.Context(), same), "")
	expect(t, asking.rememberAddresses(t.Context(), gone), "")
	if answer, err := asking.askByLastAddress(t.Context(), 1, port); answer != "true" {
		t.Errorf("q-1 answers %q, %v", answer, err)
	}
	_, err = asking.askByLastAddress(t.Context(), 2, port)
	expect(t, err, "404")
}

func TestAnUnreadableAddressIsNotAMissingOne(t *testing.T) {
	p := newPod(t, three(), "q-0", nil)
	expect(t, os.MkdirAll(p.path(addressDir+"q-1"), 0o700), "")
	_, err := p.askByLastAddress(t.Context(), 1, probePort)
	expect(t, err, "is a directory")
}
