package client

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyAnUnreachableAddressIsBlamedOnTheAdvertisedListeners(t *testing.T) {
	for _, listens := range []bool{true, false} {
		silent := must.Get(net.Listen("tcp", "127.0.0.1:0"))
		if listens {
			defer silent.Close()
		} else {
			must.Succeed(t, silent.Close())
		}
		b := clitest.StartFakeBroker(t, func(_ *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
			port := int32(silent.Addr().(*net.TCPAddr).Port)
			resp.(*kmsg.MetadataResponse).Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "127.0.0.1", Port: port}}
			return true
		}, int16(kmsg.Metadata))
		a := must.Get(NewAdmin(Unobserved, Properties{"bootstrap.servers": b.Address}, "test"))
		err := a.Probe(t.Context(), 3*time.Second)
		a.Close()
		if _, blamed := errors.AsType[*AdvertisedError](err); err == nil || blamed == listens {
			t.Errorf("if the address listens (%v): %v", listens, err)
		}
	}
}
