package nodetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// keeps I3
func TestACursorGivesEachCommittedRecordOnce(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 2))
	client := kafka(t, c, kgo.TransactionalID("tx"))
	begin := func(value string) {
		must.Succeed(t, client.BeginTransaction())
		must.Succeed(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr())
	}
	w.want("POST /topics/t?partition=1 a", 200)
	begin("aborted")
	must.Succeed(t, client.EndTransaction(t.Context(), kgo.TryAbort))
	begin("b")
	w.want("POST /topics/t?partition=0 c", 200)
	cursor := w.wantValues("/topics/t", "a")
	must.Succeed(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	cursor = w.wantValues("/topics/t?wait=1m&count=1&cursor="+cursor, "b")
	cursor = w.wantValues("/topics/t?cursor="+cursor, "c")
	cursor = w.wantValues("/topics/t?cursor="+cursor, "")

	must.Get(kadm.NewClient(client).CreatePartitions(t.Context(), 1, "t"))
	w.want("POST /topics/t?partition=2 d", 200)
	w.wantValues("/topics/t?cursor="+cursor, "d")
	w.want("GET /topics/t?cursor="+cursor[:len(cursor)-4], 400, "copy all of it")
}

func TestAReaderIsToldOfRecordsThatItCannotGet(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 1))
	admin := kadm.NewClient(kafka(t, c))
	first := w.wantValues("/topics/t", "")
	w.typed("application/x-ndjson").want("POST /topics/t 1\n2\n3", 200)
	second := w.wantValues("/topics/t?count=2", "1 2")
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 2, -1)
	must.Succeed(t, must.Get(admin.DeleteRecords(t.Context(), offsets)).Error())
	w.want("GET /topics/t?cursor="+first, 410, "offsets 0 to 1 of partition 0 were deleted")
	if _, err := w.events("/topics/t", first); err != statusError(410) {
		t.Errorf("a stream gets %v", err)
	}
	w.wantValues("/topics/t?cursor="+second, "3")
	must.Get(admin.DeleteTopic(t.Context(), "t"))
	c.CreateTopic("t", 1)
	w.want("GET /topics/t?cursor="+first, 410, "deleted")
}

func TestAStreamThatMustWaitGetsNoFailingStatus(t *testing.T) {
	_, w := start(t, 1, quiretest.WithTopic("t", 1))
	for range 1025 {
		stream := must.Get(w.events("/topics/t", ""))
		defer stream.body.Close()
		if name, data, _ := stream.next(); name == "failure" && strings.Contains(data, `"retry":true`) {
			return
		}
	}
	t.Error("no stream is refused")
}

func TestFiltersAndPositions(t *testing.T) {
	c, w := start(t, 1, quiretest.WithTopic("t", 2))
	client, now := kafka(t, c), time.Now()
	for i, age := range []time.Duration{3 * time.Hour, 0, 2 * time.Hour, 0} {
		r := &kgo.Record{
			Topic: "t", Partition: int32(i / 3), Key: fmt.Append(nil, "k", i*10), Value: fmt.Append(nil, i), Timestamp: now.Add(-age),
			Headers: []kgo.RecordHeader{{Key: "odd", Value: fmt.Append(nil, i%2)}},
		}
		must.Succeed(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
	for query, want := range map[string]string{
		"key=k1": "", "key=k10&key=K20&ignore-case=true": "1 2", "header=odd=1": "1 3", "key-contains=3": "3", "where=.>1": "2 3",
		"from=1h": "1 3", "from=2": "2", "from=end": "", "partition=1": "3",
		"until=" + now.Add(-time.Hour).UTC().Format(time.RFC3339): "0 2",
	} {
		w.wantValues("/topics/t?"+query, want)
	}
	for _, query := range []string{"from=-1", "from=1800000000000", "count=0", "wait=2h", "where=a", "format=xml", "keys=a", "%zz"} {
		w.want("GET /topics/t?"+query, 400)
	}
}

func TestAStreamFromTheEndMissesNothingAfterItsFirstEvent(t *testing.T) {
	_, w := start(t, 1, quiretest.WithTopic("t", 2))
	w.want("POST /topics/t old", 200)
	first := must.Get(w.events("/topics/t?from=end", ""))
	first.next()
	must.Succeed(t, first.body.Close())
	w.want("POST /topics/t two\nlines", 200)
	second := must.Get(w.events("/topics/t?from=end", first.lastID))
	defer second.body.Close()
	missed := second.nextData()
	w.want("POST /topics/t live", 200)
	if live := second.nextData(); !strings.Contains(missed, `"value":"two\nlines"`) || !strings.Contains(live, `"value":"live"`) {
		t.Errorf("got %s and %s", missed, live)
	}
}
