package webconsole_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const (
	orderV1 = `{"type":"record","name":"O","fields":[{"name":"total","type":"int"}]}`
	orderV2 = `{"type":"record","name":"O","fields":[{"name":"total","type":"long"}]}`
)

var withRegistry = quiretest.With("schema.registry.listener", "127.0.0.1:0")

// registerSchema runs `quire schema register` with further flags.
func registerSchema(t *testing.T, n *quire.Node, subject, text, flags string) {
	t.Helper()
	var out strings.Builder
	args := append([]string{"quire", "schema", "register", subject, "-", "--bootstrap-server", n.Addr()}, strings.Fields(flags)...)
	if cli.Main(args, strings.NewReader(text), &out, &out) != 0 {
		t.Fatal(out.String())
	}
}

func TestSubjectsWithoutARegistry(t *testing.T) {
	_, c := start(t, quiretest.With("schema.registry.listener", ""))
	c.want("GET /subjects", 200, `{"registry":"none","total":0,"subjects":[]}`)
	c.want("GET /subject?name=a", 400, "set schema.registry.listener")
}

func TestBuiltInRegistry(t *testing.T) {
	n, c := start(t, withRegistry, quiretest.WithTopic("orders", 1))
	c.want("GET /subjects", 200, `{"registry":"built-in","total":0,"subjects":[]}`)
	registerSchema(t, n, "orders-value", orderV1, "")
	registerSchema(t, n, "orders-value", orderV2, "")
	registerSchema(t, n, "a/b ?", `["null","O"]`, "--reference O=orders-value:1")
	registerSchema(t, n, "a/b ?", `["null","O"]`, "--reference O=orders-value:2")

	c.want("GET /subjects?offset=1&limit=1", 200,
		`"total":2,"subjects":[{"subject":"orders-value","version":2,"id":2,"type":"AVRO","compatibility":"BACKWARD"}]`)
	c.want("GET /subjects?search=A/B", 200, `"total":1,"subjects":[{"subject":"a/b ?","version":2`)
	c.want("GET /subjects?limit=201", 400, "from 1 to 200")
	c.want("GET /subject?name=orders-value&version=1", 200, `"version":1,"versions":[1,2],"compatibility":"BACKWARD","mode":"READWRITE"`)
	c.want("GET /subject?name=a/b+%3F", 200, `[{"name":"O","subject":"orders-value","version":2}],"schema":"[\n  \"null\",\n`)
	c.want("GET /subject?name=orders-value&version=3", 404, "Version 3 not found")
	c.want("GET /subject?name=absent", 404, "not found")
	c.want("GET /subject/diff?name=orders-value&from=1", 200, `\n-      \"type\": \"int\"\n+      \"type\": \"long\"\n`)
	c.want("GET /subject/diff?name=a/b+%3F&from=1&to=2", 200, `+// reference \"O\": subject \"orders-value\", version 2`)
	c.want("GET /subject/diff?name=orders-value&from=2", 200, `{"diff":""}`)
	c.want("GET /subject/diff?name=orders-value", 400, "from is missing")

	c.want(`POST /topics/orders/encode {"subject":"orders-value","json":"{\"total\":5}"}`, 200, `"bytes":"AAAAAAIK"`)
	c.want(`POST /topics/orders/partitions/0/records {"value":"AAAAAAIK"}`, 200, "")
	c.await("GET /topics/orders/partitions/0/records/0", 200, `"json":"{\"total\":5}"`)
	c.want("GET /topics/orders/partitions/0/records/0/schema", 200, `"subjects":["orders-value"]`)
}

func TestSubjectsAreShownByTheCallersACLs(t *testing.T) {
	external := srfake.New()
	defer external.Close()
	for _, kind := range []string{"built-in", "external"} {
		t.Run(kind, func(t *testing.T) {
			url := map[string]string{"external": external.URL()}[kind]
			n, c := start(t, secured, withRegistry, quiretest.With("console.schema.registry.url", url))
			root, bob := c.as("root", "pw"), c.as("bob", "pw")
			login := "--command-config " + clitest.File(t, "root.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+
				`sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="root" password="pw";`)
			for i, subject := range []string{"orders-value", "secret-value", "shop.Secret"} {
				text := strings.Replace(orderV1, "total", fmt.Sprint("field", i), 1)
				if url == "" {
					registerSchema(t, n, subject, text, login)
				} else {
					external.SeedSchema(subject, 1, i+1, sr.Schema{Schema: text})
				}
			}
			grant := func(topic string, op kadm.ACLOperation) {
				b := kadm.NewACLs().Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral)
				b.Allow("User:bob").AllowHosts("*").Operations(op)
				_, err := kadm.NewClient(kafka(t, n.Addr(), asRoot())).CreateACLs(t.Context(), b)
				must.Succeed(t, err)
			}
			root.want(`POST /topics {"name":"orders"}`, 200, "")
			root.await(`POST /topics/orders/partitions/0/records {"value":"AAAAAAMK"}`, 200, "")
			root.await("GET /topics/orders/partitions/0/records/0/schema", 200, "field2") // the shared cache has it too
			bob.want("GET /subjects", 200, `{"registry":"`+kind+`","total":0`)

			grant("orders", kadm.OpAll)
			bob.await("GET /subjects", 200, `"total":1,"subjects":[{"subject":"orders-value","version":1`)
			bob.want("GET /subject?name=orders-value", 200, "field0")
			for _, subject := range []string{"secret-value", "shop.Secret", "absent"} {
				bob.want("GET /subject?name="+subject, 403, "may not read")
				bob.want("GET /subject/diff?from=1&name="+subject, 403, "may not read")
			}
			if url == "" {
				bob.want("GET /topics/orders/subjects", 200, `"subjects":["orders-value"]`)
				bob.want("GET /topics/orders/template?subject=shop.Secret", 400, "User:bob may not read")
				bob.want(`POST /topics/orders/encode {"subject":"shop.Secret","json":"{}"}`, 400, "User:bob may not read")
				bob.want("GET /topics/orders/partitions/0/records/0/schema", 400, "User:bob may not read schema 3")
			}
			grant("_schemas", kadm.OpRead)
			bob.await("GET /subject?name=shop.Secret", 200, "field2")
		})
	}
}

func TestPagesWarnOfValidationThatNoRecordCanPass(t *testing.T) {
	const on = `{"confluent.value.schema.validation":"true"}`
	_, c := start(t, quiretest.WithTopic("t", 1))
	c.want("POST /topics/t/configs/preview "+on, 200, "will refuse every value, because no broker serves")

	n, c := start(t, withRegistry, quiretest.WithTopic("t", 1))
	c.await("POST /topics/t/configs/preview "+on, 200, "t-value has no schema yet")
	c.want("PATCH /topics/t/configs "+on, 200, "")
	c.await("GET /topics/t/own-subjects", 200, "t-value has no schema yet")
	registerSchema(t, n, "t-value", orderV1, "")
	c.await("GET /topics/t/own-subjects", 200, `{"subjects":["t-value"]}`)
	c.want("GET /subject?name=t-value", 200, `"validatedTopics":["t"]`)
	c.want("GET /topics/_schemas", 200, `"internal":true`)
}

func TestAnErasureChecksItsTombstoneFirst(t *testing.T) {
	n, c := start(t, withRegistry, quiretest.WithTopic("t", 1, "cleanup.policy=compact", "confluent.key.schema.validation=true"))
	registerSchema(t, n, "t-key", `"string"`, "")
	c.await(`POST /topics/t/partitions/0/records {"key":"aw==","value":"aw==","headers":[{"key":"__key_schema_id","value":"AAAAAAE="}]}`,
		200, "")
	c.await(`POST /topics/t/erasures/count {"key":"aw=="}`, 200, `"keySchema":"AAAAAAE="`)
	c.want(`POST /topics/t/erasures {"key":"aw==","tombstones":[0]}`, 400, "nothing was erased")
	c.want("GET /topics/t/erasures", 200, `"erasures":[]`)
	c.want(`POST /topics/t/erasures {"key":"aw==","tombstones":[0],"keySchema":"AAAAAAE="}`, 200, `"id"`)
	c.await("GET /topics/t/partitions/0/records/1", 200, "AAAAAAE=")
}

// countText follows the count of a key to its end.
func (c console) countText(key string) string {
	for resume := json.RawMessage("null"); ; {
		_, body := c.send(fmt.Sprintf(`POST /topics/t/erasures/count {"key":%q,"text":true,"resume":%s}`, key, resume))
		var answer struct{ Resume json.RawMessage }
		must.Succeed(c.t, json.Unmarshal([]byte(body), &answer))
		if resume = answer.Resume; resume == nil {
			return body
		}
	}
}

func TestAnErasureFindsAKeyByItsDecodedForm(t *testing.T) {
	n, c := start(t, withRegistry, quiretest.WithTopic("t", 2, "cleanup.policy=compact"))
	const avro, long = "\x00\x00\x00\x00\x01\x0417", "\x00\x00\x00\x00\x00\x00\x00\x11"
	client := kafka(t, n.Addr())
	fill(t, client, "t", 0, 0, "17", avro, "170")
	fill(t, client, "t", 1, 0, long)
	registerSchema(t, n, "t-key", `"string"`, "")
	const want = `"records":3,"partitions":[0],"forms":[{"key":"AAAAAAAAABE=","partitions":[1]},{"key":"AAAAAAEEMTc=","partitions":[0]}]`
	if got := c.countText("MTc="); !strings.Contains(got, want) {
		t.Fatalf("the count is %s", got)
	}
	c.want(`POST /topics/t/erasures {"key":"MTc=","forms":[{"key":"AAAAAAAAABE=","tombstones":[1]},{"key":"AAAAAAEEMTc="}]}`, 200, `"id"`)
	c.await("POST /topics/t/erasures/report {}", 200, `"erased":true`)
	c.want("GET /topics/t/partitions/0/records/1", 404, "no record")
	c.want("GET /topics/t/partitions/0/records/2", 200, `"key":"MTcw"`)
	c.want("GET /topics/t/partitions/1/records/1", 200, `"key":"AAAAAAAAABE=","value":null`)

	fill(t, client, "t", 0, 0, "\x00\x00\x00\x00\x02\x06188")
	if got := c.countText("MTg4"); !strings.Contains(got, "could not be decoded") {
		t.Errorf("without its schema, the count of a key is %s", got)
	}
}
