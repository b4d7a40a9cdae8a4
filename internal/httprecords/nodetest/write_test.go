package nodetest

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func describe(records []*kgo.Record) string {
	var all []string
	for _, r := range records {
		text := fmt.Sprintf("%s=%s", r.Key, r.Value)
		if r.Value == nil {
			text += "null"
		}
		for _, h := range r.Headers {
			text += fmt.Sprintf(",%s:%s", h.Key, h.Value)
		}
		all = append(all, text)
	}
	return strings.Join(all, " | ")
}

func wantRecords(t *testing.T, c *quiretest.Cluster, topic, want string) {
	t.Helper()
	if got := describe(c.Records(topic, strings.Count(want, " | ")+1)); got != want {
		t.Errorf("the topic has\n%q, want\n%q", got, want)
	}
}

// keeps I2, I5
func TestTheBodyIsTheValue(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1, "max.message.bytes=1000"))
	w.typed("application/x-www-form-urlencoded").want("POST /topics/t?key=a+b a=%41&\xff\r\n", 200, `{"partition":0,"offset":0}`)
	signed := w.with("Stripe-Signature", "t=1", "X-Id", "7", "Cookie", "secret")
	signed.want("POST /topics/t?key-header=x-id&header=Stripe-Signature,Absent", 200, `"offset":1`)
	w.want(`POST /topics/t?key-field=data.id {"data": {"id": 12345678901234567890}}`, 200)
	for request, status := range map[string]int{
		"/topics/t?header=cookie x": 400, "/topics/t?key-header=Authorization x": 400, "/topics/t?key-header=Absent x": 400,
		"/topics/t?keyfield=id x": 400, "/topics/t?key= x": 400, "/topics/t?key=a&key-field=b x": 400,
		`/topics/t?key-field=id {"id":null}`: 422, `/topics/t?key-field=id {"id":1`: 422, "/topics/t?encode=true {}": 422,
		"/topics/t?partition=1 x": 404, "/topics/absent x": 404, "/topics/t " + strings.Repeat("x", 2000): 413,
	} {
		signed.want("POST "+request, status, `"retry":false`)
	}
	w.with("Content-Encoding", "gzip").want("POST /topics/t x", 415)
	w.with("Expect", "100-continue").want("POST /topics/t "+strings.Repeat("x", 17<<20), 413, "the body exceeds")
	w.want("GET /topics/absent", 404)
	wantRecords(t, c, "t", "a b=a=%41&\xff\r\n | 7=,Stripe-Signature:t=1 | 12345678901234567890="+`{"data": {"id": 12345678901234567890}}`)
}

// keeps I1
func TestLinesSayWhichAreStored(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1, "max.message.bytes=1000"))
	w = w.typed("application/x-ndjson; charset=utf-8")
	w.want("POST /topics/t?key-field=k \ufeff{\"k\":\"a\"}\r\n\r\n{\"k\":\"b\"}", 200, `"stored":2`, `{"line":3,"partition":0,"offset":1}`)
	w.want("POST /topics/t 1\n{\n}", 400, "line 2")
	w.want("POST /topics/t "+strings.Repeat("1\n", 10_001), 413, "at most 10000")
	w.want("POST /topics/t 1\n\""+strings.Repeat("x", 2000)+"\"\n3", 413, "1 of 3 records have failed",
		`{"line":1,"partition":0,"offset":2},{"line":2,"error":`, `{"line":3,"partition":0,"offset":3}`)
	wantRecords(t, c, "t", `a={"k":"a"} | b={"k":"b"} | =1 | =3`)
}

func TestKeysGoWhereTheTopicHasThem(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 7, "cleanup.policy=compact"))
	client := kafka(t, c)
	for i := range 30 {
		key := fmt.Append(nil, "k", i)
		r := &kgo.Record{Topic: "t", Key: key, Value: key, Partition: int32(partitioner.CRC32.Partition(key, 7))}
		must.Succeed(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
	for i := range 40 {
		key := fmt.Append(nil, "k", i)
		w.want(fmt.Sprintf("POST /topics/t?key=%s v", key), 200, fmt.Sprintf(`"partition":%d,`, partitioner.CRC32.Partition(key, 7)))
	}
	w.want("POST /topics/t v", 422, "no key")
}

func TestConcurrentRequestsShareAProducer(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 3))
	var senders sync.WaitGroup
	for i := range 20 {
		senders.Go(func() {
			for j := range 10 {
				if resp, body, err := w.try(fmt.Sprintf("POST /topics/t %d-%d", i, j)); err != nil || resp.StatusCode != http.StatusOK {
					t.Error(body, err)
				}
			}
		})
	}
	senders.Wait()
	producers, values := map[int64]bool{}, map[string]bool{}
	for _, r := range c.Records("t", 200) {
		producers[r.ProducerID], values[string(r.Value)] = true, true
	}
	if len(producers) != 1 || len(values) != 200 {
		t.Errorf("%d values of %d producers", len(values), len(producers))
	}
}

const (
	avroSchema = `"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"n\",\"type\":[\"null\",\"int\"]}]}"`
	v2Avro     = "application/vnd.kafka.avro.v2+json"
)

func TestVersion2OfConfluentsAPI(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1), quiretest.WithTopic("a", 1))
	asJSON := w.typed("application/vnd.kafka.json.v2+json")
	asJSON.want(`POST /topics/t {"records":[{"key":"k","value":{"n": 1.10}},{"key":"k","value":null,"partition":0}]}`, 200,
		`{"key_schema_id":null,"value_schema_id":null,"offsets":[{"partition":0,"offset":0,"error_code":null,"error":null},`)
	w.typed("application/vnd.kafka.binary.v2+json").want(`POST /topics/t/partitions/0 {"records":[{"key":"aw==","value":""}]}`, 200)
	asJSON.want(`POST /topics/t {"records":[{"key":"k","vaule":1}]}`, 422, "vaule")
	asJSON.want(`POST /topics/t {"records":[`+strings.Repeat("{},", 10_000)+`{}]}`, 413)
	asJSON.want(`POST /topics/t/partitions/4 {"records":[{"value":1}]}`, 404, `"error_code":40402`)
	asJSON.want(`POST /topics/absent {"records":[{"value":1}]}`, 404, `"error_code":40401`)
	wantRecords(t, c, "t", `"k"={"n":1.10} | "k"=null | k=`)

	w.typed(v2Avro).want(`POST /topics/a {"records":[{"value":{"n":1}}]}`, 422, `"error_code":42202`)
	w.typed(v2Avro).want(`POST /topics/a {"value_schema":`+avroSchema+`,"records":[{"value":{"n":{"int":1}}}]}`, 200, `"value_schema_id":1`)
	w.typed(v2Avro).want(`POST /topics/a {"value_schema_id":"1","records":[{"value":{"n":2}}]}`, 200)
	w.typed(v2Avro).want(`POST /topics/t {"value_schema_id":1,"records":[{"value":{"n":2}}]}`, 422, "t-value")
	w.want(`POST /topics/a?encode=true {"n":"x"}`, 422, "does not fit schema 1")
	w.want(`POST /topics/a?encode=true {"n":3}`, 200)
	_, body := w.want("GET /topics/a?where=n>1", 200, `"decodedValue":{"n":2}`, `"decodedValue":{"n":3}`)
	if strings.Count(body, "\n") != 2 {
		t.Error(body)
	}
}

func TestVersion3OfConfluentsAPI(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1), quiretest.WithTopic("a", 1))
	_, clusters := w.want("GET /v3/clusters", 200)
	_, id, _ := strings.Cut(clusters, `"cluster_id":"`)
	id, _, _ = strings.Cut(id, `"`)
	post := func(topic string) string { return "POST /v3/clusters/" + id + "/topics/" + topic + "/records " }
	w.want(post("t")+`{"key":{"type":"STRING","data":"k"},"value":{"type":"JSON","data":[1, 2]},"headers":[{"name":"h","value":"dg=="}]}
		{"partition_id":0,"value":{"type":"BINARY","data":"dg=="}}`, 200,
		`{"error_code":200,"cluster_id":"`+id+`","topic_name":"t","partition_id":0,"offset":1,`, `"value":{"type":"JSON","size":5}`)
	w.want(post("t")+`{"value":{"type":"STRING","data":"x"},"timestamp":"2001-01-01T00:00:00Z"}`, 422, "retention would delete it")
	for _, wrong := range []string{"", "null", `{"value":{"type":"STRING","data":1}}`, `{"value":{"type":"XML"}}`, `{} {`} {
		w.want(post("t")+wrong, 400, `"error_code":400`)
	}
	w.want(post("t")+`{"timestamp":"9999-12-31T23:59:59-10:00"}`, 400)
	c.CreateTopic("stamped", 1, "message.timestamp.type=LogAppendTime")
	if _, body := w.want(post("stamped")+`{"timestamp":"2001-01-01T00:00:00Z"}`, 200); strings.Contains(body, "2001-") {
		t.Error(body)
	}
	w.with("Accept", "application/vnd.kafka.v2+json").want("GET /topics/t", 406, `"error_code":406`)
	w.want("POST /v3/clusters/other/topics/t/records {}", 404)
	wantRecords(t, c, "t", "k=[1,2],h:v | =v")

	w.want(post("a")+`{"value":{"type":"AVRO","schema":`+avroSchema+`,"data":{"n":1}}}`, 200, `"subject":"a-value","schema_id":1`)
	w.want(post("a")+`{"value":{"data":{"n":2}}}{"value":{"schema_version":1,"data":{"n":3}}}`, 200, `"type":"AVRO"`, `"offset":2`)
}

// keeps I6
func TestRecordsThatGrowByTheirSchemaAreBounded(t *testing.T) {
	_, w := start(t, 1, quiretest.WithTopic("t", 1))
	schema := `{"type":"record","name":"R","fields":[{"name":"s","type":"string","default":"` + strings.Repeat("x", 100_000) + `"}]}`
	records := strings.Repeat(`{"value":{}},`, 9999) + `{"value":"not reached"}`
	w.typed(v2Avro).want(fmt.Sprintf(`POST /topics/t {"value_schema":%q,"records":[%s]}`, schema, records), 413, "the records exceed")
}
