package dev

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
)

// route calls a control route, given as "METHOD /path BODY", and expects a text in the response.
func (r running) route(call, want string) {
	r.Helper()
	r.expectGuardsOf(strings.TrimPrefix(call, "POST /"))
	method, rest, _ := strings.Cut(call, " ")
	path, body, _ := strings.Cut(rest, " ")
	req := must.Get(http.NewRequest(method, r.Control+path, strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+r.Token)
	resp := must.Get(http.DefaultClient.Do(req))
	got := string(must.Get(io.ReadAll(resp.Body)))
	must.Succeed(r, resp.Body.Close())
	if !strings.Contains(got, want) {
		r.Errorf("%s: want %s in: %s", call, want, got)
	}
}

// These are the command line and the requests of 0.4.0's test packages.
func TestThePackagesOf040Work(t *testing.T) {
	r := start(t, "--verbose --brokers=3 --port=0 --in-memory=true --topic=t:1:retention.ms=60000 --override=num.partitions=2")
	for _, step := range [][2]string{
		{`POST /faults {"times":1,"topic":"t","disconnect":true,"afterHandling":true}`, `{"id":1,"hits":0,"api":"Produce","topic":"t",`},
		{`POST /faults {"api":"AlterPartitionAssignments","clientId":"c","node":2,"delayMs":5}`, `"id":2`},
		{`POST /faults {"api":"Fetch","error":"NOT_LEADER_FOR_PARTITION"}`, `"id":3`},
		{`GET /faults/1`, `"hits":0`},
		{`DELETE /faults/1`, `"hits":0`},
		{`GET /faults`, `{"faults":[{"id":2,`},
		{`DELETE /faults`, `{}`},
		{`GET /faults`, `{"faults":[]}`},
		{`POST /move-leader {"topic":"t","partition":0,"node":null}`, `"node":`},
		{`POST /move-leader {"topic":"t","partition":0,"node":2}`, `"node":2`},
		{`POST /move-coordinator {"group":"g","transactionalId":null,"node":3}`, `{"node":3}`},
		{`POST /move-coordinator {"transactionalId":"x","node":1}`, `{"node":1}`},
		{`POST /stop {"nodes":[1]}`, `{}`},
		{`POST /kill {"nodes":[]}`, `{}`},
		{`POST /restart {"nodes":[]}`, `{}`},
	} {
		r.route(step[0], step[1])
	}
	r.client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	r.route(`POST /wait-for-group {"group":"g","timeoutMs":120000}`, `{}`)
	r.route(`POST /rebalance {"group":"g"}`, `{"removedMember":`)
}

func TestRefusalsSpeakOfArguments(t *testing.T) {
	r := start(t, "--topic t:1")
	for call, want := range map[string]string{
		`POST /kill {"nodes":[[1]]}`:                         "nodes: expected node ids, each as an argument of its own, not [[1]]",
		`POST /faults {"error":19}`:                          "error: expected the name of an error, such as NOT_ENOUGH_REPLICAS, not 19",
		`POST /faults {"delayMs":1,"topics":"t"}`:            "did you mean topic?",
		`POST /move-leader {"topic":"t","partition":"0"}`:    "partition: expected a whole number",
		`POST /create-topic {"topic":"t"}`:                   "already exists",
		`POST /records {"topic":"u"}`:                        "there is no topic",
		`POST /records {"topic":"t","timeoutMs":-1}`:         "expected 0 to an hour",
		`POST /wait-for-group {"group":"g","timeoutMs":100}`: "group g has 0 members, not 1",
		`POST /faults {"delayMs":1,"node":0}`:                "node: expected a node id",
		`POST /faults {"delayMs":1,"topic":""}`:              "topic: expected the name of one topic",
		`POST /faults {"delayMs":1,"topic":null,"times":0}`:  `"hits":0`,
		`POST /create-topic {"topic":"z","partitions":0}`:    "expected a number of partitions, not 0",
		`POST /leader []`:                                    "expected a JSON object",
	} {
		r.route(call, want)
	}
	r.fault("disconnect --api Heartbeat --topic t", 1, "Heartbeat requests name no topic")
	r.fault("disconnect --node 0", 2, "selects nothing")
}

func TestResetKeepsWhatAMarkNames(t *testing.T) {
	r := start(t, "--brokers 3 --topic t:1:retention.ms=7d --override log.segment.bytes=64MiB --override log.retention.hours=7d")
	r.fault("disconnect --api OffsetCommit --group g", 0, "fault 1")
	r.fault("stop 3", 0, "Stopped")
	r.route("GET /mark", `{"lastFault":1,"stopped":[3]}`)
	r.fault("delay 1ms --topic t --partition 0", 0, "fault 2")
	r.fault("fail NOT_LEADER_OR_FOLLOWER --topic u", 0, "fault 3")
	r.produce(r.client())
	r.fault("kill 1", 0, "Killed")
	r.route(`POST /reset {"lastFault":1,"stopped":[3]}`, `["a fault was never hit: NOT_LEADER_OR_FOLLOWER for Produce requests, topic u"]`)
	r.route("GET /mark", `"stopped":[3]`)
	r.route("DELETE /faults/2", `"id":2,"hits":`)
	r.route("GET /faults", `"group":"g","disconnect":true}]}`)
	r.route(`POST /records {"topic":"t","count":1}`, `"key":null,"value":"eA==","headers":[]}]`)
	r.fault("reset --data", 0, "Warning: a fault was never hit: disconnect for OffsetCommit requests, group g")
	r.route("GET /mark", `"stopped":[]`)
	r.route(`POST /records {"topic":"t"}`, `{"records":[]}`)
	registry, _, _ := strings.Cut(r.SchemaRegistry, ",")
	for _, address := range []string{r.Console, registry, "http://" + r.Brokers[0].Admin + "/livez"} { // node 1 has restarted
		must.Succeed(t, must.Get(http.Get(address)).Body.Close())
	}
}

func FuzzDecodeObject(f *testing.F) {
	f.Add(`{"nodes":[[1]],"topic":{},"configs":{"a.b":1},"timeoutMs":1e99}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, body := range []any{&faultSpec{}, &newTopic{}, &groupQuery{}, &resetRequest{}} {
			if err := decodeObject([]byte(text), body); err != nil && strings.HasPrefix(err.Error(), "json:") {
				t.Errorf("%s: %v", text, err)
			}
		}
	})
}
