package client

import (
	"errors"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestBootstrap(t *testing.T) {
	for _, c := range []struct {
		servers string
		want    []string
		err     string
	}{
		{"127.0.0.1:9092", []string{"127.0.0.1:9092"}, ""},
		{" 127.0.0.1:1 ,, PLAINTEXT://127.0.0.1:2", []string{"127.0.0.1:1", "127.0.0.1:2"}, ""},
		{"[::1]:9092", []string{"[::1]:9092"}, ""},
		{"nonsense", nil, "Invalid url in bootstrap.servers: nonsense"},
		{"127.0.0.1:70000", nil, "Invalid port in bootstrap.servers: 127.0.0.1:70000"},
		{"", nil, "No resolvable bootstrap urls given in bootstrap.servers"},
	} {
		got, err := Properties{"bootstrap.servers": c.servers}.bootstrap(Unobserved)
		if c.err != "" {
			if err == nil || err.Error() != c.err {
				t.Errorf("%q: error %v, want %s", c.servers, err, c.err)
			}
			continue
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q = %q, %v; want %q", c.servers, got, err, c.want)
		}
	}
}

func TestCallWaitsForLoadingCoordinator(t *testing.T) {
	var asked atomic.Int32
	b := clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
		switch resp := resp.(type) {
		case *kmsg.MetadataResponse:
			b.FillMetadata(resp, "t", 1)
		case *kmsg.ListTransactionsResponse:
			if asked.Add(1) == 1 {
				resp.ErrorCode = kerr.CoordinatorLoadInProgress.Code
			}
		}
		return true
	}, int16(kmsg.Metadata), int16(kmsg.ListTransactions))
	a, err := NewAdmin(Unobserved, Properties{"bootstrap.servers": b.Address}, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	resp, err := CallBroker[*kmsg.ListTransactionsResponse](t.Context(), a, "listTransactions", 1, kmsg.NewPtrListTransactionsRequest())
	if err != nil || resp.ErrorCode != 0 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// Without a controller, a broker answers after 20 seconds, with the cause.
func TestAdminWaitsForRequestTimeout(t *testing.T) {
	a, err := NewAdmin(Unobserved, Properties{"bootstrap.servers": clitest.StartFakeBroker(t, nil).Address}, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	if got := a.Client.OptValue(kgo.RequestTimeoutOverhead); got != 30*time.Second {
		t.Errorf("the read timeout is %v", got)
	}
}

func TestOffsetChangesFollowTheCoordinator(t *testing.T) {
	errorCode := func(resp kmsg.Response) reflect.Value { return reflect.ValueOf(resp).Elem().FieldByName("ErrorCode") }
	for _, key := range []kmsg.Key{kmsg.OffsetDelete, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets} {
		refusals := []*kerr.Error{kerr.CoordinatorLoadInProgress, kerr.NotCoordinator}
		var asked, lookups atomic.Int32
		b := clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
			switch r := resp.(type) {
			case *kmsg.MetadataResponse:
				b.FillMetadata(r, "t", 1)
			case *kmsg.FindCoordinatorResponse:
				lookups.Add(1)
				r.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{NodeID: 1}}
			}
			if resp.Key() == int16(key) {
				if i := int(asked.Add(1)) - 1; i < len(refusals) {
					errorCode(resp).SetInt(int64(refusals[i].Code))
				}
			}
			return true
		}, int16(kmsg.Metadata), int16(kmsg.FindCoordinator), int16(key))
		a, err := NewAdmin(Unobserved, Properties{"bootstrap.servers": b.Address}, "test")
		if err != nil {
			t.Fatal(err)
		}
		resp, err := a.call(t.Context(), key.Name(), key.Request())
		if err != nil || errorCode(resp).Int() != 0 || lookups.Load() != 3 {
			t.Errorf("%s: %+v, %v after %d lookups", key.Name(), resp, err, lookups.Load())
		}
		a.Close()
	}
}

// An error without a code means that share groups are missing only if ApiVersions says so.
func TestShareFetchAsksWhatTheBrokerServes(t *testing.T) {
	for key, fatal := range map[kmsg.Key]bool{kmsg.ShareGroupHeartbeat: false, kmsg.ListGroups: true} {
		b := clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
			if resp, ok := resp.(*kmsg.MetadataResponse); ok {
				b.FillMetadata(resp, "t", 1)
			}
			return true
		}, int16(kmsg.Metadata), int16(key))
		a, err := NewAdmin(Unobserved, Properties{"bootstrap.servers": b.Address}, "test")
		if err != nil {
			t.Fatal(err)
		}
		c := &Consumer{Client: a.Client}
		if err := c.ShareFetchFatal(kgo.NewErrFetch(errors.New("any text")), "g"); errors.Is(err, errNoShareGroups) != fatal {
			t.Errorf("with %s: %v", key.Name(), err)
		}
		a.Close()
	}
}
