package webconsole_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// found lists a search's records as OFFSET, with the state of their transaction.
func (c console) found(query string) string {
	c.t.Helper()
	var result struct {
		Records []struct {
			Offset      int
			Transaction string
		}
	}
	c.get("/topics/t/records?from=oldest&"+query, &result)
	var words []string
	for _, r := range result.Records {
		words = append(words, fmt.Sprint(r.Offset, r.Transaction))
	}
	return strings.Join(words, " ")
}

func TestDecodedRecords(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("t-value", 1, 1, sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"status","type":"string"},{"name":"total","type":"int"}]}`})
	n, c := start(t, quiretest.WithTopic("t", 1), quiretest.With("console.schema.registry.url", registry.URL()), quiretest.With("transaction.state.log.num.partitions", "1"))
	client := kafka(t, n.Addr())
	for _, value := range []string{"\x00\x00\x00\x00\x01\x08paid\x3c", "\x00\x00\x00\x00\x01\x08open\x02", `{"status": "PAID"}`, "\x00\x00\x00\x00\x09\x08paid\x3c", strings.Repeat("x", 600)} {
		must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte{0xff, 0xff, 0xff, 0xfe}, Value: []byte(value)}).FirstErr())
	}
	for query, want := range map[string]string{
		"where=" + url.QueryEscape(`"status": "paid"`): "0",
		"where=status=paid&ignoreCase=true":            "0 2",
		"where=total<30":                               "1",
		"value=total":                                  "0 1",
		"value=Paid&ignoreCase=true":                   "0 2 3",
		"value=" + url.QueryEscape(`  "total": 30,`):   "0",
		"value=" + url.QueryEscape(`"total": 3`):       "",
		"key=-2&value=open":                            "1",
		"keyIs=-2&value=open":                          "1",
		"keyIs=2":                                      "",
		"keyIs=4294967294&keyFormat=uint&value=open":   "1",
		"key=-2&keyFormat=uint":                        "",
	} {
		if got := c.found(query); got != want {
			t.Errorf("%s finds %q, want %q", query, got, want)
		}
	}
	const one = "GET /topics/t/partitions/0/records/"
	c.want(one+"0", 200, `"decodedKey":{"format":"int","json":"-2"},"decodedValue":{"format":"avro","schemaId":1,"json":"{\"status\":\"paid\",\"total\":30}"}`)
	c.want(one+"3", 200, `"schemaId":9,"error":"the schema registry has no schema 9"`)
	c.want(one+"0?keyFormat=uint", 200, `"json":"4294967294"`)
	c.want(one+"0?valueFormat=xml", 400, "expected one of auto")
	c.want("GET /topics/t/records?where=total>1", 200, `"undecoded":"offset 3 of partition 0: the schema registry has no schema 9"`)
	c.want("GET /topics/t/records?where=total", 400, "expected FIELD")
	c.want("GET /topics/t/records?limit=1", 200, `"cut":true`)
	if _, body := c.send("GET /topics/t/records?limit=1&whole=true"); strings.Contains(body, `"cut"`) {
		t.Errorf("a small record is cut: %.200s", body)
	}
	const cells = `{"column":"kafka.key","text":"-2"},{"column":"status","text":"paid"},{"column":"total","text":"30"}]`
	c.want(one+"0?cells=true", 200, cells)
	c.want("GET /topics/t/records?whole=true&cells=true", 200, cells)
	c.want(`POST /topics/t/encode {"subject":"t-value","json":"{\"status\":\"paid\",\"total\":30}"}`, 200, `"bytes":"AAAAAAEIcGFpZDw="`)
	c.want(`POST /topics/t/encode {"subject":"t-value","json":"{}"}`, 400, "does not fit schema 1")

	commit(t, client, "billing", "t", 1)
	c.want("GET /topics/__consumer_offsets/records?key=billing&where=data.offset=0", 200, `"format":"internal"`)
}

func TestHintCoversAllStepsOfASearch(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1))
	for _, value := range []string{`{"status":1,"rare":1}`, `{"status":2}`} {
		must.Succeed(t, kafka(t, n.Addr()).ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	}
	hints := map[string]string{"stauts!=0": "None of the 2 records has a field stauts; did you mean status?", "rare!=0": ""}
	for where, want := range hints {
		var first, second struct{ Cursor, Survey, Hint string }
		path := "/topics/t/records?from=oldest&limit=1&where=" + where
		c.get(path, &first)
		if c.get(path+"&cursor="+first.Cursor+"&survey="+url.QueryEscape(first.Survey), &second); second.Hint != want {
			t.Errorf("%s: the hint is %q, want %q", where, second.Hint, want)
		}
	}
}

func TestRegistryChangesAtRunTime(t *testing.T) {
	const prefix = "console.schema.registry."
	var login atomic.Value // of the last request
	serve := func(schema string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			user, _, _ := r.BasicAuth()
			login.Store(user)
			fmt.Fprintf(w, `{"schema":%q}`, schema)
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	n, c := start(t, quiretest.WithTopic("t", 1),
		quiretest.With(prefix+"url", serve(`"int"`)), quiretest.With(prefix+"basic.auth.user.info", "file:secret"))
	client := kafka(t, n.Addr())
	set := func(values map[string]string) {
		t.Helper()
		resource := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
		// The request replaces all defaults, and the controller refuses to remove this one.
		resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: "min.insync.replicas", Value: new("1")})
		for key, value := range values {
			resource.Configs = append(resource.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: prefix + key, Value: &value})
		}
		resp, err := (&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}}).RequestWith(t.Context(), client)
		must.Succeed(t, err)
		must.Succeed(t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
	}
	expect := func(text, user string) {
		t.Helper()
		if c.await("GET /topics/t/partitions/0/records/0", 200, text); login.Load() != user {
			t.Errorf("%s came with the login %q, want %q", text, login.Load(), user)
		}
	}
	c.want(`POST /topics/t/partitions/0/records {"value":"AAAAAAEA"}`, 200, "")
	expect(`"json":"0"`, "file")
	set(map[string]string{"url": serve(`"boolean"`)})
	expect(`"json":"false"`, "")
	set(map[string]string{"url": serve(`["null"]`), "basic.auth.user.info": "cluster:secret"})
	expect(`"json":"null"`, "cluster")
	if _, body := c.send("GET /brokers/1/configs"); strings.Contains(body, ":secret") || !strings.Contains(body, "basic.auth.user.info") {
		t.Errorf("the broker's configs show the login, or lack its key: %.200s", body)
	}
	set(map[string]string{"ssl.truststore.location": t.TempDir() + "/absent.pem"})
	expect("the settings of the schema registry cannot be used", "cluster")
	set(nil)
	expect(`"json":"0"`, "file")
}

func TestSubjectsOfHiddenTopicsAreLeftOut(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	for _, subject := range []string{"t-value", "salaries-value", "shop.Order"} {
		registry.SeedSchema(subject, 1, 1, sr.Schema{Schema: `"int"`})
	}
	_, c := start(t, secured, quiretest.With("console.schema.registry.url", registry.URL()))
	root := c.as("root", "pw")
	root.want(`POST /topics {"name":"t"}`, 200, "")
	root.want(`POST /acls {"principal":"bob","producer":true,"resources":[{"type":"topic","name":"t"}]}`, 200, "")
	bob := c.as("bob", "pw")
	bob.await("GET /topics/t/subjects", 200, `"subjects":["shop.Order","t-value"]`)
	bob.want("GET /topics/t/template?subject=t-value", 200, `"json":"0"`)
	bob.want("GET /topics/t/template?subject=salaries-value", 403, "salaries")
	bob.want(`POST /topics/t/encode {"subject":"t-value","json":"0"}`, 200, "schemaId")
	bob.want(`POST /topics/t/encode {"subject":"salaries-value","json":"0"}`, 403, "salaries")
	bob.want(`POST /topics/t/encode {"subject":"absent-value","json":"0"}`, 403, "absent")
	root.want("GET /topics/t/subjects", 200, "salaries-value")
}

func TestSearchSaysWhatItCouldNotTest(t *testing.T) {
	_, c := start(t, quiretest.WithTopic("t", 1))
	c.want(`POST /topics/t/partitions/0/records {"value":null}`, 200, "")
	c.want(`POST /topics/t/partitions/0/records {"value":"eyJhIjpOYU59"}`, 200, "")
	c.want("GET /topics/t/records?from=oldest&where=a=1", 200, `"undecoded":"offset 1 of partition 0: it is not JSON"`)
	c.want(`POST /topics/t/partitions/0/records {"value":"AAAAAAEC"}`, 200, "")
	c.want("GET /topics/t/records?value=total", 200, `"undecoded":"offset 2 of partition 0: no schema registry`)
}

func TestSearchFindsWhatIsShown(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1))
	must.Succeed(t, kafka(t, n.Addr()).ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Key: []byte("customer-065"), Value: []byte("first")},
		&kgo.Record{Topic: "t", Key: []byte{0, 0xff, 7}, Value: []byte("second")},
		&kgo.Record{Topic: "t", Key: []byte("a\u202eb"), Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte("xyz")}}},
		&kgo.Record{Topic: "t", Key: []byte("ABCD"), Value: []byte("of customer-065")},
	).FirstErr())
	for query, want := range map[string][]int{
		"text=customer-065":                 {0, 3},
		"text=CUSTOMER-065":                 nil,
		"text=CUSTOMER-065&ignoreCase=true": {0, 3},
		"text=customer-065&value=first":     {0},
		"text=second":                       {1},
		"text=00+ff+07":                     {1},
		"text=41+42":                        nil,
		"text=a%5Cu202eb":                   {2},
		"text=trace%3Dxyz":                  {2},
		"text=1094861636&keyFormat=int":     {3},
	} {
		var found struct{ Records []struct{ Offset int } }
		c.get("/topics/t/records?from=oldest&"+query, &found)
		var got []int
		for _, r := range found.Records {
			got = append(got, r.Offset)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s finds the offsets %v, want %v", query, got, want)
		}
	}
}

// Each record has five bytes, and decodes to 32,000 objects. All of them would take minutes.
func TestSearchStepEndsWithinABatch(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i < 15; i++ {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`, i, doubling, i-1)
	}
	registry.SeedSchema("t-value", 1, 1, sr.Schema{Schema: doubling})
	n, c := start(t, quiretest.WithTopic("t", 1), quiretest.With("console.schema.registry.url", registry.URL()))
	records := make([]*kgo.Record, 50_000)
	for i := range records {
		records[i] = &kgo.Record{Topic: "t", Value: []byte{0, 0, 0, 0, 1}}
	}
	must.Succeed(t, kafka(t, n.Addr()).ProduceSync(t.Context(), records...).FirstErr())
	for _, from := range []string{"oldest", "newest"} {
		var step struct{ Scanned, Remaining int }
		if c.get("/topics/t/records?where=x=1&limit=500&from="+from, &step); step.Scanned == 0 || step.Remaining == 0 || step.Scanned+step.Remaining != len(records) {
			t.Errorf("from %s: %+v", from, step)
		}
	}
}

func TestRecordsOfTransactions(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1), quiretest.With("transaction.state.log.num.partitions", "1"))
	producer := kafka(t, n.Addr(), kgo.TransactionalID("x"))
	for i, commits := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit, false} {
		must.Succeed(t, producer.BeginTransaction())
		must.Succeed(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
		if i < 3 {
			must.Succeed(t, producer.EndTransaction(t.Context(), commits))
		}
	}
	c.want(`POST /topics/t/partitions/0/records {"value":""}`, 200, `"offset":7`)
	if got, want := c.found(""), "0 1 2aborted 3 4 5 6open 7"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got, want := c.found("committed=true"), "0 4"; got != want {
		t.Errorf("the committed records are %s, want %s", got, want)
	}
	c.want("GET /topics/t/partitions/0/records/2", 200, `"transaction":"aborted"`)
	c.want(`POST /topics/t/encode {"subject":"s","json":"1"}`, 400, "set console.schema.registry.url")
}
