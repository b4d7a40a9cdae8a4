package nodetest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func secured() []quiretest.Option {
	return []quiretest.Option{
		quiretest.WithUser("root", "pw"), quiretest.WithUser("writer", "pw"), quiretest.WithUser("reader", "pw"),
		quiretest.With("connection.failed.authentication.delay.ms", "0"),
		quiretest.WithACLs(
			quiretest.ACL{User: "root", Operations: []string{"all"}, Topic: "*", Group: "*", TransactionalID: "*", Cluster: true},
			quiretest.ACL{User: "writer", Operations: []string{"write"}, Topic: "t"},
			quiretest.ACL{User: "reader", Operations: []string{"read"}, Topic: "t"},
		),
	}
}

// keeps I4
func TestEveryRouteNeedsItsLoginAndItsRight(t *testing.T) {
	_, w := start(t, 1, append(secured(), quiretest.WithTopic("t", 2), quiretest.WithTopic("secret", 1))...)
	for _, route := range routeacl.Names(routeacl.HTTPRecords) {
		on := func(topic string) string {
			return strings.NewReplacer("{topic}", topic, "{partition}", "0", "{cluster}", "c").Replace(route)
		}
		w.want(on("t"), 401)
		w.as("nobody").want(on("t"), 401)
		if !strings.Contains(route, "{topic}") {
			continue
		}
		allowed, other := w.as("writer"), w.as("reader")
		if strings.HasPrefix(route, "GET") {
			allowed, other = other, allowed
		}
		other.want(on("t"), 403)
		allowed.want(on("secret"), 403)
		allowed.want(on("absent"), 403)
		if resp, body, err := allowed.try(on("t")); err != nil || resp.StatusCode == 401 || resp.StatusCode == 403 {
			t.Errorf("%s: %s, %v", route, body, err)
		}
	}
	w.as("writer").want("POST /topics/t?key=k v", 200)
	w.as("writer").typed(v2Avro).want(`POST /topics/t {"value_schema":`+avroSchema+`,"records":[{"value":{"n":1}}]}`, 200)
}

func TestAStreamEndsWithItsRight(t *testing.T) {
	c, w := start(t, 1, append(secured(), quiretest.WithTopic("t", 1))...)
	stream := must.Get(w.as("reader").events("/topics/t", ""))
	defer stream.body.Close()
	right := kadm.NewACLs().Topics("t").Allow("User:reader").AllowHosts().ResourcePatternType(kadm.ACLPatternLiteral)
	must.Get(kadm.NewClient(kafka(t, c)).DeleteACLs(t.Context(), right.Operations(kadm.OpRead)))
	if last := stream.nextData(); !strings.HasPrefix(last, "failure") || stream.nextData() != "" {
		t.Errorf("the stream goes on after %s", last)
	}
}

func setQuota(t *testing.T, c *quiretest.Cluster, user, key string, rate float64) {
	must.Get(kadm.NewClient(kafka(t, c)).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: key, Value: rate}},
	}}))
}

func TestTransactionsAreReadWithinAQuota(t *testing.T) {
	c, w := start(t, 1, append(secured(), quiretest.WithTopic("t", 1))...)
	setQuota(t, c, "reader", "consumer_byte_rate", 1000)
	client, value := kafka(t, c, kgo.TransactionalID("tx"), kgo.ProducerBatchCompression(kgo.NoCompression())), strings.Repeat("x", 8000)
	must.Succeed(t, client.BeginTransaction())
	must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	must.Succeed(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	w.as("root").wantValues("/topics/t?wait=1m", value)
	w.as("reader").wantValues("/topics/t", value) // two fetches would exceed the quota
}

func TestAUserWhoMayNotReadWritesKeysAsJavaDoes(t *testing.T) {
	sees := quiretest.WithACLs(quiretest.ACL{User: "writer", Operations: []string{"describe-configs"}, Topic: "t"})
	_, w := start(t, 1, append(secured(), sees, quiretest.WithTopic("t", 7, "cleanup.policy=compact"))...)
	for _, key := range []string{"a", "b", "c"} {
		w.as("root").want("POST /topics/t?key="+key+" v", 200)
		place := fmt.Sprintf(`"partition":%d,`, partitioner.Murmur2.Partition([]byte(key), 7))
		w.as("writer").want("POST /topics/t?key="+key+" v", 200, place)
	}
}

func TestAQuotaRefusesWithATimeToRetry(t *testing.T) {
	c, w := start(t, 1, append(secured(), quiretest.WithTopic("t", 1), quiretest.With("console.listener", "127.0.0.1:0"))...)
	setQuota(t, c, "writer", "producer_byte_rate", 1000)
	large := "POST /topics/t " + strings.Repeat("x", 200_000)
	for range 100 { // until the quota has reached the broker
		if resp, _, err := w.as("writer").try(large); err != nil || resp.StatusCode != 200 {
			break
		}
	}
	if header, _ := w.as("writer").want("POST /topics/t v", 429, `"retry":true`); len(header.Get("Retry-After")) < 2 {
		t.Errorf("Retry-After: %s", header.Get("Retry-After"))
	}
	w.as("root").want("POST /topics/t v", 200)
	console := web{t: t, url: c.ConsoleURL(), client: w.client}
	console.as("root").want("GET /api/v1/clients?user=writer", 200, `"clientId":"quire-http"`, `"name":"t","writes":true`)
}

// keeps I5
func TestOnlyAllowedPagesMayWriteOrRead(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1), quiretest.With("http.allowed.origins", "https://shop.example"))
	for _, request := range []string{"POST /topics/t refused", "GET /topics/t", "OPTIONS /topics/t"} {
		for _, origin := range []string{"null", "https://shop.example.org", "http://shop.example", w.url} {
			w.with("Origin", origin).want(request, 403, "http.allowed.origins")
		}
		w.with("Sec-Fetch-Site", "cross-site").want(request, 403)
	}
	w.with("Host", "rebound.example").want("GET /topics/t", 403, "http.allowed.hosts")
	w.with("Host", "hooks.example").want("POST /topics/t webhook", 200)
	shop := w.with("Origin", "https://shop.example", "Sec-Fetch-Site", "cross-site")
	shop.want("OPTIONS /topics/t", 204)
	if header, _ := shop.want("POST /topics/t page", 200); header.Get("Access-Control-Allow-Origin") != "https://shop.example" {
		t.Errorf("%v", header)
	}
	wantRecords(t, c, "t", "=webhook | =page")
}
