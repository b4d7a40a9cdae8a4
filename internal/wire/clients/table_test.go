package clients

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func keyOf(id string) Key {
	return Key{"ann", id, netip.MustParseAddr("192.0.2.7"), "librdkafka", "2.3.0", 0}
}

// produce sends one batch on a new connection, some time after the table began.
func produce(t *Table, id, topic string, at time.Duration, bytes int64) *Client {
	c := t.Bind(nil, keyOf(id), t.began.Add(at))
	c.Requested(t.began.Add(at), bytes)
	c.Appended(topic, bytes)
	return c
}

func rowsAt(t *Table, at time.Duration) []Row {
	rows, _ := t.Rows(1, t.began.Add(at), nil)
	Query{}.Order(rows)
	return rows
}

func TestRatesFollowTheTrafficAndRowsExpire(t *testing.T) {
	table := NewTable(10)
	for second := range 100 {
		produce(table, "steady", "t", time.Duration(second)*time.Second, 1000).Disconnect()
	}
	idle := produce(table, "connected", "t", 0, 1)
	r := rowsAt(table, 100*time.Second)[0]
	if r.Produce != 1000 || r.RequestRate != 1 || r.MeanBatchBytes != 1000 || r.Topics[0].Produce != 1000 || r.Connections != 0 {
		t.Errorf("with steady traffic: %+v", r)
	}
	if r := rowsAt(table, 160*time.Second)[0]; r.Produce != 0 || r.Topics[0].Produce != 0 || r.ProducedBytes != 100_000 {
		t.Errorf("a minute later: %+v", r)
	}
	if rows := rowsAt(table, time.Hour); len(rows) != 1 || rows[0].ID != "connected" || table.topics.Load() != 0 {
		t.Errorf("an hour later: %+v, and %d topics", rows, table.topics.Load())
	}
	if idle.Disconnect(); len(rowsAt(table, time.Hour)) != 0 {
		t.Error("a row has outlived its connection")
	}
}

func TestAFullTableKeepsItsBusiestClients(t *testing.T) {
	table := NewTable(100)
	quiet := produce(table, "quiet", "t", 0, 1)
	for i := range 5000 {
		if i == 2500 {
			produce(table, "heavy", "t", time.Second, 1<<20)
		}
		c := produce(table, fmt.Sprint(i, strings.Repeat("x", 1000)), "t", time.Second, 10)
		for n := range 20 {
			c.Fetched(fmt.Sprint("topic", n), 0)
			c.UsedGroup(fmt.Sprint("group", n))
		}
	}
	rows, evicted := table.Rows(1, table.began.Add(time.Second), nil)
	Query{}.Order(rows)
	topics := 0
	for _, r := range rows {
		if topics += len(r.Topics); len(r.ID) > nameBytesMax || len(r.Groups) > groupsMax {
			t.Fatalf("a row is too large: %+v", r)
		}
	}
	if len(rows) > 100 || len(rows)+evicted != 5002 || rows[0].ID != "heavy" || topics > 100*topicsPerRow {
		t.Errorf("%d rows with %d topics, %d evicted, and the first is %.10s", len(rows), topics, evicted, rows[0].ID)
	}
	if int(table.topics.Load()) != topics {
		t.Errorf("%d topics are counted, and %d are there", table.topics.Load(), topics)
	}
	if table.Bind(quiet, keyOf("quiet"), table.began) == quiet {
		t.Error("a connection keeps a row that was dropped")
	}
}

func TestMergeAndQuery(t *testing.T) {
	one, two := NewTable(10), NewTable(10)
	produce(one, "shop", "orders", 0, 100).Failed("Produce", "OLD")
	c := produce(two, "shop", "orders", time.Second, 300)
	c.UsedGroup("billing")
	c.Throttled(time.Second)
	c.Failed("Produce", "NEW")
	produce(two, "logger", "logs", 0, 9000).Appended("orders", 1)
	others, _ := two.Rows(2, two.began.Add(time.Second), nil)
	rows := Merge(append(rowsAt(one, time.Second), others...))
	want := Row{
		Identity: Identity{"ann", "shop", "192.0.2.7", "librdkafka", "2.3.0"}, Rates: Rates{Produce: 400}, RequestRate: 2, BatchRate: 2,
		MeanBatchBytes: 200, ThrottleMs: 1000, ProducedBytes: 400, Connections: 2, Brokers: []int32{1, 2}, Groups: []string{"billing"},
		Topics: []Topic{{Name: "orders", Writes: true, Rates: Rates{Produce: 400}}}, LastError: &Error{"Produce", "NEW", 0},
	}
	if len(rows) != 2 || !reflect.DeepEqual(rows[0], want) {
		t.Errorf("merged: %+v", rows)
	}
	for q, want := range map[Query]string{
		{}: "logger shop", {Reverse: true}: "shop logger", {Topic: "orders"}: "shop logger", {Sort: "error"}: "shop logger",
		{Topic: "logs"}: "logger", {Group: "billing"}: "shop", {Search: "BILL"}: "shop", {User: "an"}: "",
	} {
		chosen := slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return !q.Matches(&r) })
		q.Order(chosen)
		var ids []string
		for _, r := range chosen {
			ids = append(ids, r.ID)
		}
		if got := strings.Join(ids, " "); got != want {
			t.Errorf("%+v: %q, want %q", q, got, want)
		}
	}
}

// knownProduce returns all that a Produce of one batch does here.
func knownProduce() func() {
	table, key, now := NewTable(10), keyOf("shop"), time.Now()
	c := produce(table, "shop", "orders", 0, 1)
	return func() {
		c = table.Bind(c, key, now)
		c.Requested(now, 100)
		c.Appended("orders", 100)
	}
}

func TestAKnownClientAllocatesNothing(t *testing.T) {
	if n := testing.AllocsPerRun(100, knownProduce()); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkProduce(b *testing.B) {
	for run := knownProduce(); b.Loop(); {
		run()
	}
}
