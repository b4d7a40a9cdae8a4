package authorization

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/quiretest"
)

func (u *user) limit(entityType, name string, kind quota.Kind, value float64) {
	u.t.Helper()
	u.must(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entityType, Name: &name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: string(kind), Value: value}},
	}}})
}

func TestQuotasThrottleTheirClient(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	at := admin.createTopic("t")
	for _, c := range []struct {
		kind  quota.Kind
		limit float64
		req   kmsg.Request
		want  string
	}{
		{quota.Produce, 1, at.sample(kmsg.Produce, 9), "OK"},
		{quota.Fetch, 1, at.sample(kmsg.Fetch, 12), "OK"},
		{quota.RequestTime, 1e-9, at.sample(kmsg.Metadata, 9), "OK"},
		{quota.Mutations, 0.001, at.sample(kmsg.CreatePartitions, 3), "THROTTLING_QUOTA_EXCEEDED"},
	} {
		admin.limit("client-id", string(c.kind), c.kind, c.limit)
		var resp kmsg.Response
		for range 2 { // on two connections, since the first is muted
			u := logIn(t, address, "admin")
			u.id = string(c.kind)
			resp = u.send(c.req)
		}
		if ms, _ := resp.(kmsg.ThrottleResponse).Throttle(); ms < 1000 || errorsOf(resp) != c.want {
			t.Errorf("%s: %s, throttled for %d ms", c.kind, errorsOf(resp), ms)
		}
		if f, ok := resp.(*kmsg.FetchResponse); ok && len(f.Topics) > 0 {
			t.Error("a throttled fetch has records")
		}
		if ms, _ := admin.must(c.req).(kmsg.ThrottleResponse).Throttle(); ms != 0 {
			t.Errorf("%s: another client is throttled for %d ms", c.kind, ms)
		}
		if metrics, _ := admin.query("/metrics"); !strings.Contains(metrics, fmt.Sprintf(`quire_throttle_seconds_total{client_id=%q,ip="",quota=%[1]q`, c.kind)) {
			t.Errorf("%s: no metric names the client", c.kind)
		}
	}

	admin.limit("ip", "127.0.0.1", quota.Connections, 1)
	for range 1000 {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if outcome(&user{t: t, conn: conn}, &kmsg.ApiVersionsRequest{}) == "closed" {
			return
		}
	}
	t.Error("connection_creation_rate refused no connection")
}

func TestAdminQueriesCountAsRequestTime(t *testing.T) {
	address := quiretest.Start(t, secured(t)...).Addr()
	admin := logIn(t, address, "admin")
	admin.limit("user", "nobody", quota.RequestTime, 1e-9)
	logIn(t, address, "nobody").query("/groups/lag")
	if metrics, _ := admin.query("/metrics"); !strings.Contains(metrics, `quota="request_percentage",user="nobody"`) {
		t.Error("the query was not throttled")
	}
}
