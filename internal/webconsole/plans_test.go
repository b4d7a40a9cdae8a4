package webconsole_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

type proposal struct {
	ID   string
	Body json.RawMessage
}

// propose takes "METHOD PATH [BODY]", and returns the plan of that change once it has a text.
func (c console) propose(change, text string) (p proposal) {
	c.t.Helper()
	request := strings.Replace(change, " ", " /plan", 1)
	c.await(request, 200, text)
	_, body := c.send(request)
	must.Succeed(c.t, json.Unmarshal([]byte(body), &p))
	return p
}

// confirming returns the request that confirms the plan of a change.
func confirming(change string, p proposal) string {
	words := append(strings.SplitN(change, " ", 3), "")
	if p.Body != nil {
		words[2] = string(p.Body)
	}
	separator := "?"
	if strings.Contains(words[1], "?") {
		separator = "&"
	}
	return fmt.Sprintf("%s %s%splan=%s %s", words[0], words[1], separator, p.ID, words[2])
}

// refuses returns the new plan.
func (c console) refuses(request string) proposal {
	c.t.Helper()
	var refusal struct{ Plan proposal }
	resp, body := c.send(request)
	must.Succeed(c.t, json.Unmarshal([]byte(body), &refusal))
	if resp.StatusCode != http.StatusConflict || refusal.Plan.ID == "" {
		c.t.Fatalf("%s: got %d %s, want a refusal with a new plan", request, resp.StatusCode, body)
	}
	return refusal.Plan
}

// withoutPlan says for each other route that is no GET why it needs no plan.
var withoutPlan = map[string]string{
	"DELETE /operations/{kind}":                           "stops the one operation that it names, and loses no data",
	"POST /users":                                         "adds",
	"PATCH /users":                                        "sets the one value that it has",
	"DELETE /users":                                       "deletes the one login that it names, and no state widens that",
	"POST /acls":                                          "adds",
	"DELETE /acls":                                        "deletes the one ACL that it names, and no state widens that",
	"PATCH /quotas":                                       "sets the values that it has",
	"POST /quotas/preview":                                "reads",
	"POST /topics":                                        "adds",
	"POST /topics/{topic}/configs/preview":                "reads",
	"POST /topics/{topic}/erasures/count":                 "reads",
	"POST /topics/{topic}/erasures/forms":                 "reads",
	"POST /topics/{topic}/erasures/report":                "reads",
	"POST /topics/{topic}/partitioner":                    "reads",
	"POST /topics/{topic}/encode":                         "reads",
	"POST /topics/{topic}/partitions/{partition}/records": "adds",
	"POST /topics/{topic}/partitions/{partition}/cleaner": "removes only what the topic's policy lets the cleaner remove at any time",
	"PUT /groups/{group}/backoff":                         "sets the values that it has",
	"POST /subject":                                       "adds",
	"POST /subject/check":                                 "reads",
	"PUT /subject/compatibility":                          "sets the one value that it has",
}

// A stage has a topic of three partitions on three brokers, and a group of the same name that has committed offset 0 on each.
type stage struct {
	console
	client *kgo.Client
	name   string
}

func (s stage) expand(text string) string { return strings.ReplaceAll(text, "NAME", s.name) }
func (s stage) do(request string)         { s.await(s.expand(request), 200, "") }

func (s stage) create() {
	s.do(`POST /topics {"name":"NAME","partitions":3,"replicationFactor":1,"configs":{"retention.ms":"30d"}}`)
	for p := range 3 {
		s.do(fmt.Sprint("GET /topics/NAME/partitions/", p))
	}
}

// write puts a record of some age into each partition.
func (s stage) write(age time.Duration) {
	for p := range int32(3) {
		fill(s.t.(*testing.T), s.client, s.name, p, age, "k")
	}
}

func (s stage) recreate() {
	s.do("DELETE /topics/NAME")
	s.await(s.expand("GET /topics/NAME"), 404, "")
	s.create()
	s.client.PurgeTopicsFromClient(s.name)
	s.write(0)
	s.write(0)
}

func (s stage) moveGroup(offset int) {
	s.do(fmt.Sprintf(`PUT /groups/NAME/offsets {"offsets":[{"topic":"NAME","partition":0,"offset":%d}]}`, offset))
}

func (s stage) giveUp(offset int) {
	letter := &kgo.Record{Topic: "dlq"}
	for name, value := range map[string]any{"group": s.name, "topic": s.name, "partition": 0, "offset": offset} {
		letter.Headers = append(letter.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: fmt.Append(nil, value)})
	}
	must.Succeed(s.t, s.client.ProduceSync(s.t.Context(), letter).FirstErr())
}

func (s stage) register(schema string) {
	s.do(`POST /subject?name=NAME {"schema":"\"` + schema + `\""}`)
}

// A scene tries one route. The check must pass before the change, and fail after it.
type scene struct {
	change, shows           string
	prepare, harm, harmless func(stage)
	check, unchanged        string
}

func scenes() map[string]scene {
	const old = 10 * 24 * time.Hour
	writes := func(s stage) { s.write(0) }
	grows := func(s stage) {
		s.do(`POST /topics/NAME/partitions {"count":4}`)
		s.await(s.expand("GET /topics/NAME"), 200, `"partitions":4`)
	}
	return map[string]scene{
		"POST /operations/{kind}": {
			change: "POST /operations/replication?topic=NAME&factor=2&force=true", shows: "Move 3 partitions",
			harm: grows, harmless: writes, check: "GET /operations/replication?topic=NAME&factor=2", unchanged: `"state":"ready"`,
		},
		"DELETE /topics/{topic}": {
			change: "DELETE /topics/NAME", shows: "up to 6 records",
			harm: stage.recreate, harmless: func(s stage) { s.do(`POST /topics/NAME/delete-records {"partitions":[{"before":1}]}`) },
			check: "GET /topics/NAME", unchanged: `"partitions":3`,
		},
		"PATCH /topics/{topic}/configs": {
			change: `PATCH /topics/NAME/configs {"retention.ms":"1d"}`, shows: "up to 6 records",
			prepare: func(s stage) { s.write(old); s.write(old) }, harm: func(s stage) { s.write(old) }, harmless: writes,
			check: "GET /topics/NAME/configs", unchanged: `"meaning":"30d"`,
		},
		"POST /topics/{topic}/delete-records": {
			change: `POST /topics/NAME/delete-records {"position":{}}`, shows: "Not all of them were read by NAME",
			harm: stage.recreate, harmless: writes, check: "GET /topics/NAME/offsets", unchanged: `"earliest":0`,
		},
		"POST /topics/{topic}/erasures": {
			change: `POST /topics/NAME/erasures {"key":"aw=="}`, shows: "every record with this key",
			harm: stage.recreate, harmless: writes, check: "GET /topics/NAME/erasures", unchanged: `"erasures":[]`,
		},
		"POST /topics/{topic}/partitions": {
			change: `POST /topics/NAME/partitions {"count":6}`, shows: "About 50% of the keys move",
			harm: grows, harmless: writes, check: "GET /topics/NAME", unchanged: `"partitions":4`,
		},
		"DELETE /groups/{group}": {
			change: "DELETE /groups/NAME", shows: "3 partitions of NAME",
			harm: func(s stage) { s.moveGroup(1) }, harmless: writes, check: "GET /groups/NAME", unchanged: `"committed":1`,
		},
		"PUT /groups/{group}/offsets": {
			change: `PUT /groups/NAME/offsets {"offsets":[{"topic":"NAME","partition":0,"offset":3}]}`, shows: "and skip 1",
			prepare: func(s stage) { s.write(0); s.write(0); s.write(0); s.moveGroup(2) }, harm: func(s stage) { s.moveGroup(0) },
			harmless: writes, check: "GET /groups/NAME", unchanged: `"partition":0,"committed":0`,
		},
		"POST /groups/{group}/redrive": {
			change: "POST /groups/NAME/redrive?topic=dlq {}", shows: "This sends 1 record",
			prepare:  func(s stage) { s.write(0); s.write(0); s.giveUp(0) },
			harm:     func(s stage) { commit(s.t, s.client, "audit", s.name, 1) },
			harmless: func(s stage) { s.giveUp(1) }, check: "GET /topics/NAME/offsets", unchanged: `"partition":0,"earliest":0,"latest":2`,
		},
		"DELETE /subject": {
			change: "DELETE /subject?name=NAME", shows: "1 version of NAME",
			prepare: func(s stage) { s.register("int") }, harm: func(s stage) { s.register("long") },
			harmless: writes, check: "GET /subject?name=NAME", unchanged: "long",
		},
	}
}

func TestNoRouteDoesMoreThanItsPlanHasShown(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	cluster := quiretest.StartCluster(t, 3, quiretest.With("console.listener", "127.0.0.1:0"),
		quiretest.With("offsets.topic.num.partitions", "3"), quiretest.With("min.insync.replicas", "1"))
	cluster.CreateTopic("dlq", 1)
	for i, route := range routeacl.Names(private.ConsoleKey) {
		if strings.HasPrefix(route, "GET ") || withoutPlan[route] != "" {
			continue
		}
		t.Run(route, func(t *testing.T) {
			sc, isKnown := scenes()[route]
			if !isKnown {
				t.Fatal("give this route a plan and a scene, or say in withoutPlan why it needs none")
			}
			s := stage{console{t: t, url: cluster.ConsoleURL()}, kafka(t, cluster.Addr(1)), fmt.Sprint("n", i)}
			s.create()
			commit(t, s.client, s.name, s.name, 3)
			if sc.prepare != nil {
				sc.prepare(s)
			} else {
				s.write(0)
				s.write(0)
			}
			change, check := s.expand(sc.change), s.expand(sc.check)
			shown := s.propose(change, s.expand(sc.shows))
			sc.harm(s)
			renewed := s.refuses(confirming(change, shown))
			s.want(check, 200, sc.unchanged)
			sc.harmless(s)
			s.want(confirming(change, renewed), 200, "")
			for began := time.Now(); s.mismatch(check, 200, sc.unchanged) == nil; time.Sleep(10 * time.Millisecond) {
				if time.Since(began) > time.Minute {
					t.Fatalf("%s has changed nothing", change)
				}
			}
		})
	}
}

func TestAGrowingTopicCanBeDeleted(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1))
	client := kafka(t, n.Addr())
	const change = "DELETE /topics/t"
	fill(t, client, "t", 0, 0, "a")
	shown := c.propose(change, "up to 1 record")
	fill(t, client, "t", 0, 0, "b", "c")
	c.want(confirming(change, shown), 409, "twice as high")
	renewed := c.refuses(confirming(change, shown))
	fill(t, client, "t", 0, 0, "d", "e")
	c.want(confirming(change, renewed), 200, "")
}

func TestAResetCommitsNoOffsetOutsideTheLog(t *testing.T) {
	n, c := start(t, quiretest.WithTopic("t", 1))
	client := kafka(t, n.Addr())
	fill(t, client, "t", 0, 0, "a", "b", "c")
	commit(t, client, "g", "t", 1)
	reset := func(offset int) string {
		return fmt.Sprintf(`PUT /groups/g/offsets {"offsets":[{"topic":"t","partition":0,"offset":%d}]}`, offset)
	}
	c.want(confirming(reset(4), c.propose(reset(4), "beyond the end")), 409, "beyond the end")
	skip := c.propose(reset(3), "and skip 3")
	c.want(reset(1), 200, "") // the group reads on
	c.want(confirming(reset(3), skip), 200, "")
	rewind := c.propose(reset(0), "read 3 offsets again")
	c.want(`POST /topics/t/delete-records {"partitions":[{"partition":0,"before":2}]}`, 200, "")
	c.want(confirming(reset(0), rewind), 200, "")
	c.want("GET /groups/g", 200, `"committed":2`)
}

func TestAPlanInTheConsoleNamesABrokerThatIsDown(t *testing.T) {
	guardtest.Expect(t, guardtest.Kill...)
	cluster := quiretest.StartCluster(t, 3, quiretest.With("console.listener", "127.0.0.1:0"),
		quiretest.With("schema.registry.listener", ""))
	cluster.CreateTopic("t", 3, "retention.ms=86400000")
	c := console{t: t, url: cluster.ConsoleURL()}
	cluster.Stop(3)
	c.propose(`PATCH /topics/t/configs {"retention.ms":null}`, "Broker 3 does not answer")
	const longer = `PATCH /topics/t/configs {"retention.ms":"2d"}`
	c.want(confirming(longer, c.propose(longer, `"canDelete":false`)), 200, "")
	c.want(confirming("DELETE /topics/t", c.propose("DELETE /topics/t", "no answer from broker 3")), 200, "")
}

func TestAPlanShowsNothingToAUserWithoutRights(t *testing.T) {
	n, c := start(t, secured)
	c.as("root", "pw").want(`POST /topics {"name":"secret"}`, 200, "")
	commit(t, kafka(t, n.Addr(), asRoot()), "secret", "secret", 1)
	for _, name := range []string{"secret", "absent"} {
		for _, sc := range scenes() {
			c.as("bob", "pw").want(strings.Replace(stage{name: name}.expand(sc.change), " ", " /plan", 1), 403, "")
		}
	}
}
