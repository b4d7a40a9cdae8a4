package client

import (
	"io"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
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
		got, err := Properties{"bootstrap.servers": c.servers}.bootstrap(io.Discard)
		if c.err != "" {
			if err == nil || javacompat.AsException(err).Message != c.err {
				t.Errorf("%q: error %v, want %s", c.servers, err, c.err)
			}
			continue
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%q = %q, %v; want %q", c.servers, got, err, c.want)
		}
	}
}

// Nobody listens: the tool gives up after default.api.timeout.ms, in Java's words, and tells once of the connection.
func TestUnreachable(t *testing.T) {
	const address = "127.0.0.1:1"
	var complaint clitest.LockedBuffer
	admin, err := NewAdmin(command.Env{Stderr: &complaint}, Properties{"bootstrap.servers": address, "default.api.timeout.ms": "200"}, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	told := 0
	for begin := time.Now(); told == 0 && time.Since(begin) < time.Minute; { // a busy machine may not get to dial in that time
		_, err = admin.Metadata("listTopics", nil)
		if err == nil || err.Error() != "org.apache.kafka.common.errors.TimeoutException: Timed out waiting for a node assignment. Call: listTopics" {
			t.Errorf("error %v", err)
		}
		told = strings.Count(complaint.String(), "[AdminClient clientId=test] Connection to node -1 (/"+address+") could not be established.")
	}
	if told != 1 {
		t.Errorf("told %d times of the connection:\n%s", told, complaint.String())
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
	a, err := NewAdmin(command.Env{Stderr: io.Discard}, Properties{"bootstrap.servers": b.Address}, "test")
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	resp, err := CallBroker[*kmsg.ListTransactionsResponse](a, "listTransactions", 1, kmsg.NewPtrListTransactionsRequest())
	if err != nil || resp.ErrorCode != 0 {
		t.Errorf("%+v, %v", resp, err)
	}
}

// Without a controller, a broker answers after 20 seconds, with the cause.
func TestAdminWaitsForRequestTimeout(t *testing.T) {
	a, err := NewAdmin(command.Env{Stderr: io.Discard}, Properties{"bootstrap.servers": clitest.StartFakeBroker(t, nil).Address}, "test")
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
		a, err := NewAdmin(command.Env{Stderr: io.Discard}, Properties{"bootstrap.servers": b.Address}, "test")
		if err != nil {
			t.Fatal(err)
		}
		resp, err := a.call(key.Name(), key.Request())
		if err != nil || errorCode(resp).Int() != 0 || lookups.Load() != 3 {
			t.Errorf("%s: %+v, %v after %d lookups", key.Name(), resp, err, lookups.Load())
		}
		a.Close()
	}
}
