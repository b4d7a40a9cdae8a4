package nodetest

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const (
	day     = 24 * time.Hour
	nothing = "0 to create, 0 to change, 0 to delete"
)

func TestAPlanCountsWhatItDeletes(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	s := c.as("admin")
	s.apply(t, "topics: {a: {retention: 30d}, b: {}, table: {compact: true}}")
	c.produce("admin", "a", 20*day, 10*day, 2*day, 0)
	c.produce("admin", "b", 2*day, 0)
	c.produce("admin", "table", 20*day, 0)
	for text, want := range map[string]string{
		"topics: {a: {retention: 5d}}":                                      "records of a that are older than 5d: up to 2 records",
		"topics: {a: {retention: 25d}}":                                     "older than 25d. There are none now",
		"topics: {a: {retention: default}}":                                 "older than 7d: up to 2",
		"topics: {a: {}}":                                                   ":1: topic a: it has retention.ms: 30d, which the file omits",
		"topics: {table: {}}":                                               "it has cleanup.policy: compact, which the file omits",
		"topics: {a: {absent: true}}":                                       "all records of a: up to 4 records",
		"topics: {a: {retention: 30d, compact: true}}":                      "whose key has a later record: up to 4",
		"topics: {table: {compact: true, retention: 7d}}":                   "older than 7d: up to 1 record",
		"topics: {b: {configs: {retention.bytes: 1}}}":                      "beyond 1B in a partition: about 1 record",
		"cluster: {log.retention.ms: 1d}":                                   "records of b that are older than 1d: up to 1 record",
		"topics: {a: {retention: 60d}}":                                     "not !",
		"topics: {table: {compact: true, configs: {retention.ms: 1s}}}":     "not !",
		"cluster: {log.retention.ms: 60d}\ntopics: {a: {}}":                 "30d -> 60d (default)\n0 to create",
		"cluster: {log.retention.ms: 1d}\ntopics: {b: {retention: 7d}}":     "not !",
		"cluster: {retention.disk.percent: 50}":                             "of b that are the oldest while a log directory uses over 50%",
		"topics: {b: {configs: {confluent.value.schema.validation: true}}}": "will refuse every value",
		"topics: {b: {partitions: 4}}":                                      "About 75% of the keys move",
		"topics: {b: {replicas: 2}}":                                        "quire topic set-replication",
		"topics: {gone: {absent: true}}":                                    nothing,
		"topics: {x.y: {}, x_y: {}}":                                        "collides",
		"topics: {wide: {replicas: 3}}":                                     "refused: standard input:1: topic wide: ",
	} {
		s.expect(t, text, want)
	}
}

func TestAPlanSaysThatValidationEnds(t *testing.T) {
	t.Parallel()
	s := start(t, 1).as("admin")
	const ids, data = "confluent.value.schema.validation: true", "schema.value.data.validation: refuse"
	s.apply(t, "topics: {a: {configs: {"+ids+", "+data+"}}, b: {}}")
	const ends = "will accept records that its schema validation refuses now"
	for text, want := range map[string]string{
		"topics: {a: {}}":                       ends,
		"topics: {a: {configs: {" + ids + "}}}": ends,
		"topics: {a: {configs: {" + ids + ", schema.value.data.validation: count}}}": ends,
		"topics: {a: {retention: 30d, configs: {" + ids + ", " + data + "}}}":        "not " + ends,
		"topics: {b: {configs: {" + ids + ", " + data + "}}}":                        "not " + ends,
	} {
		s.expect(t, text, want)
	}
	s.apply(t, `topics: {c: {configs: {schema.value.data.validation: "refuse ", `+ids+`}}}`)
	s.expect(t, "topics: {c: {configs: {"+ids+"}}}", ends)
}

func TestNoDeletionHidesFromAPlan(t *testing.T) {
	t.Parallel()
	c := start(t, 2, quiretest.WithUser("team", "team"))
	s := c.as("admin")
	s.apply(t, `
topics: {a: {}, history: {compact: true, configs: {min.compaction.lag.ms: 30d}}}
users: {team: {allow: {operations: All, topic: "*"}}}`)
	c.as("team").expect(t, "topics: {history: {compact: true}}", "min.compaction.lag.ms: 30d, which the file omits")

	var override client.ConfigChanges
	override.Add(kmsg.ConfigResourceTypeBroker, "1", "log.retention.ms", new("604800000"))
	must.Succeed(t, s.AlterConfigs(t.Context(), override))
	s.expect(t, "cluster: {log.retention.ms: 1d}", "records of a that are older than 1d", "not may not describe")

	s.apply(t, "users: {'*': {deny: {operations: All, topic: a}}}")
	s.expect(t, "cluster: {log.retention.ms: 1d}", "topics that you may not describe")
}

func TestRefusalsComeBeforeAnyChange(t *testing.T) {
	t.Parallel()
	s := start(t, 1, quiretest.With("delete.topic.enable", "false")).as("admin")
	const hold = "topics: {held: {configs: {retention.hold.groups: g, retention.hold.max.ms: %s}}}\ncluster: {log.retention.ms: %s}"
	s.expect(t, fmt.Sprintf(hold, "14d", "30d"), "refused: ")
	s.apply(t, fmt.Sprintf(hold, "3d", "1d"))
	s.expect(t, "topics: {held: {absent: true}}", "refused: ", "delete.topic.enable")
	s.expect(t, "users: {a: {allow: {operations: Read, topic: a, host: 10.0.0.0/8}}}", "refused: ", "metadata.version")
}

func TestFilesChangeNoCopyOfAMirror(t *testing.T) {
	t.Parallel()
	s := start(t, 1).as("admin")
	state := must.Get(private.Mirror{State: private.Mirroring, Revision: 1, Cluster: "source"}.Encode())
	for _, name := range []string{"copy", "_schemas"} {
		topic := client.NewTopic{Name: name, Partitions: 1, Replication: 1, Configs: map[string]string{metadata.MirrorConfig: state}}
		created := must.Get(s.CreateTopic(t.Context(), topic)).Topics[0]
		must.Succeed(t, client.BrokerError(created.ErrorCode, created.ErrorMessage))
	}
	s.expect(t, "topics: {copy: {retention: 60d}}", "refused: ", "a mirror copies it")
	s.expect(t, "topics: {copy: {absent: true}}", "refused: ", "a mirror copies it")
	s.expect(t, "compatibility: NONE", "refused: ", "a mirror copies it")
	s.expect(t, "topics: {copy: {}, own: {}}", "1 to create")
}

func TestAStalePlanIsNotApplied(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	s := c.as("admin")
	s.apply(t, "topics: {a: {}, b: {}}")
	shorter, deletion := s.plan(t, "topics: {a: {retention: 1d}}"), s.plan(t, "topics: {b: {absent: true}}")
	c.produce("admin", "a", 0)
	recheck := func(shown *plan.Plan) error {
		return must.Get(shown.Again(t.Context())).Preview().Check(shown.Preview().ID)
	}
	must.Succeed(t, recheck(shorter), recheck(deletion))

	s.apply(t, "topics: {a: {absent: true}, b: {absent: true}}")
	s.apply(t, "topics: {a: {}, b: {}}")
	if err := recheck(deletion); !errors.Is(err, plan.ErrStale) {
		t.Errorf("the plan for a topic that was created again: %v", err)
	}
	if err := deletion.Apply(t.Context()); err == nil {
		t.Error("a topic that was created again was deleted")
	}
	shorter = s.plan(t, "topics: {a: {retention: 1d}}")
	c.produce("admin", "a", 2*day)
	if err := recheck(shorter); !errors.Is(err, plan.ErrStale) {
		t.Errorf("a plan that had nothing to delete: %v", err)
	}
}

func TestABrokerThatIsDownHasNotAgreed(t *testing.T) {
	t.Parallel()
	guardtest.Expect(t, guardtest.Kill...)
	c := start(t, 3)
	s := c.as("admin")
	s.apply(t, "topics: {own: {retention: 1d}, plain: {}, table: {compact: true}}")
	const reset, risk = "topics: {own: {retention: default}}", "! Broker 3 does not answer"
	s.expect(t, reset, "not !", "not no answer")
	c.Stop(3)
	for text, want := range map[string]string{
		reset:                              risk,
		"cluster: {log.retention.ms: 60d}": risk, // its own file may say 90d
		"topics: {table: {configs: {cleanup.policy: 'compact,delete'}}}": risk,
		"cluster: {log.retention.ms: -1}":                                "not !",
		"cluster: {message.max.bytes: 2MiB}":                             "not !",
		"topics: {own: {retention: 2d}}":                                 "not !",
		"topics: {plain: {retention: 8d}}":                               "not !",
		"topics: {new: {replicas: 2}}":                                   "not !",
	} {
		s.expect(t, text, want, "Note: There is no answer from broker 3")
	}
	s.apply(t, "cluster: {log.retention.ms: 60d}")
	s.expect(t, "cluster: {log.retention.ms: 70d}", "not !")
	s.expect(t, "cluster: {log.retention.ms: default}", risk)
}

func TestAPlanNamesTheClientsThatItStops(t *testing.T) {
	t.Parallel()
	c := start(t, 1, quiretest.WithUser("shop", "shop"))
	s := c.as("admin")
	s.apply(t, "topics: {orders: {}, other: {}}\nusers: {shop: {writes: [orders, other], transactional-ids: tx}}")
	c.produce("shop", "orders", 0)
	const app = `The running client "shop-app" of shop at 127.0.0.1 `
	s.expect(t, "users: {shop: {writes: [other], transactional-ids: tx}}", app+"will lose Write on topic orders")
	s.expect(t, "users: {shop: {writes: [orders]}}", app+"will lose Write on transactional-id tx")
	s.expect(t, "users: {'*': {deny: {operations: Write, topic: orders}}}", app+"will lose Write on topic orders")
	s.expect(t, "users: {shop: {writes: orders, transactional-ids: tx}}", "- allow Write, Create, Describe on topic other", "not "+app)
	s.expect(t, "users: {shop: {writes: ord*, transactional-ids: tx}}", "not "+app)
	s.expect(t, "users: {shop: {absent: true}}", app+"will not be able to log in")
	s.expect(t, "topics: {orders: {absent: true}}", app+"uses this topic")
	s.expect(t, "users: {shpo: {reads: [ordres]}}", "did you mean shop?", "did you mean orders?", "only outside a consumer group")
}

func TestTheCallerIsNotLockedOut(t *testing.T) {
	t.Parallel()
	s := start(t, 1).as("admin")
	const cluster, topics = "{operations: All, cluster: true}", "{operations: All, topic: '*'}"
	for _, text := range []string{
		"users: {admin: {absent: true}}",
		"users: {admin: {allow: [" + topics + "]}}",
		"users: {admin: {allow: [" + cluster + "]}}\ntopics: {a: {}}",
		"users: {admin: {allow: [" + cluster + "], password: {env: other}}}",
		"users: {admin: {allow: {operations: All, cluster: true, host: 192.0.2.7}}}",
		"users: {'*': {deny: {operations: Alter, cluster: true}}}",
		"users: {'*': {deny: {operations: Describe, cluster: true, host: 127.0.0.0/8}}}",
	} {
		s.expect(t, text, "refused: ", "you would be locked out")
	}
	s.expect(t, "users: {admin: {allow: ["+cluster+"], password: {env: admin}}}", "1 to change")
	s.expect(t, "users: {admin: {}, '*': {allow: ["+cluster+"]}}", "1 to change")
}

func TestTheCallersRightsAreCheckedFirst(t *testing.T) {
	t.Parallel()
	c := start(t, 1, quiretest.WithUser("team", "team"))
	admin, team := c.as("admin"), c.as("team")
	admin.apply(t, `
topics: {seen: {}, hidden: {}}
users: {team: {allow: [{operations: All, topic: team.*}, {operations: [Describe, DescribeConfigs], topic: seen*}]}}`)
	team.apply(t, `{topics: {team.a: {retention: 1d}}, schemas: {team.a-value: {text: '"int"', compatibility: NONE}}}`)
	for text, want := range map[string]string{
		"topics: {hidden: {}}":                   "Describe on topic hidden",
		"topics: {seen2: {}}":                    "Create on topic seen2",
		"topics: {seen: {partitions: 2}}":        "Alter on topic seen",
		"topics: {seen: {retention: 60d}}":       "AlterConfigs on topic seen",
		"topics: {seen: {absent: true}}":         "Delete on topic seen",
		`schemas: {seen-value: {text: '"int"'}}`: "Write on topic seen",
		"compatibility: NONE":                    "Write on topic _schemas",
		"users: {a: {reads: a}}":                 "Describe on the cluster",
		"quotas: {user: a, produce: 1MiB}":       "DescribeConfigs on the cluster",
		"groups: {g: {}}":                        "DescribeConfigs on group g",
	} {
		team.expect(t, text, "refused: ", want)
	}
	admin.apply(t, "users: {team: {allow: {operations: [Describe, AlterConfigs], cluster: true}}}")
	team.expect(t, "users: {a: {reads: a}}", "refused: ", "Alter on the cluster")
	team.expect(t, "cluster: {log.retention.ms: 1d}", "topics that you may not describe")
}

func TestPasswords(t *testing.T) {
	t.Parallel()
	c := start(t, 1)
	s := c.as("admin")
	if p := s.plan(t, "users: {shop: {password: {env: UNSET}}}\ntopics: {a: {}}"); p.Apply(t.Context()) == nil || p.Ready() == nil {
		t.Error("a user was created without a password")
	}
	s.expect(t, "topics: {a: {}}", "1 to create")
	s.apply(t, "users: {shop: {password: {env: first}}}")
	s.expect(t, "users: {shop: {password: {env: first}}}", nothing, "not Note")
	s.expect(t, "users: {shop: {password: {env: UNSET}}}", nothing, "keep their passwords")
	s.expect(t, "users: {shop: {password: {env: second}}}", "password: [hidden] -> another", "not second")
	reviewed := s.plan(t, "{users: {shop: {password: {env: UNSET}}}, topics: {a: {}}}")
	if merged := s.plan(t, "{users: {shop: {password: {env: second}}}, topics: {a: {}}}"); merged.ID != reviewed.ID {
		t.Error("a new password has changed the plan's id")
	}
	blank := parse(t, "users: {shop: {}}")
	blank.Users["User:shop"] = declared.User{Password: &declared.Password{File: clitest.File(t, "password", "\n")}}
	if err := must.Get(plan.Make(t.Context(), s.Cluster, blank)).Apply(t.Context()); err == nil {
		t.Error("an empty password was applied")
	}
	s.apply(t, "users: {shop: {password: {env: second}}}")
	_, withOld := c.logIn("shop", "first")
	if _, withNew := c.logIn("shop", "second"); withOld == nil || withNew != nil {
		t.Errorf("with the old password: %v; with the new one: %v", withOld, withNew)
	}
}

func record(fields string) string {
	return fmt.Sprintf(`text: '{"type": "record", "name": "Order", "fields": [%s]}'`, fields)
}

func TestTheRegistrysVerdictComesFirst(t *testing.T) {
	t.Parallel()
	s := start(t, 1).as("admin")
	const note, money = `{"name": "note", "type": "string"}`, `money: {text: '{"type": "fixed", "name": "Money", "size": 8}'}`
	const price = `{"name": "price", "type": ["null", "Money"], "default": null}`
	s.apply(t, "schemas: {o: {"+record("")+"}}")
	s.expect(t, "schemas: {o: {"+record(note)+"}}", "refused: standard input:1: subject o: ", "Order.note")
	s.expect(t, "schemas: {o: {compatibility: FULL, "+record(note)+"}}", "refused: ", "(FULL)", "Order.note")
	s.expect(t, "schemas: {o: {compatibility: FORWARD, "+record(note)+"}}", "passes the level FORWARD")
	s.expect(t, "schemas: {o: {references: {Money: money}, "+record(price+", "+note)+"}, "+money+"}", "refused: ", "Order.note")
	s.expect(t, "schemas: {o: {references: {Money: mony}, "+record(price)+"}, "+money+"}", "refused: ", "did you mean money?")
	s.expect(t, "schemas: {new: {"+record(price)+"}}", "refused: ", "Money")
	unregistered := record(`{"name": "a", "type": "int", "default": 1}`)
	s.expect(t, "schemas: {o: {earlier: {"+unregistered+"}, "+record("")+"}}", "would now become the latest")

	s.apply(t, "schemas: {o: {references: {Money: money}, "+record(price)+"}, "+money+"}")
	s.expect(t, "schemas: {o: {"+record("")+"}}", nothing, "version 2 is its latest")
	if !s.plan(t, "schemas: {o: {"+record("")+"}}").Differs {
		t.Error("a later version is no difference")
	}
	s.expect(t, "schemas: {money: {absent: true}}", "refused: ", "version 2 of o refers to it")
	s.apply(t, "schemas: {money: {absent: true}, o: {absent: true}}")
}

func TestAnExportGivesTheSameExport(t *testing.T) {
	t.Parallel()
	first, second := start(t, 3).as("admin"), start(t, 3).as("admin")
	first.apply(t, `
cluster: {log.retention.ms: 1d, min.insync.replicas: 2}
topics:
  orders: {partitions: 3, replicas: 2, retention: 30d, compact: true, configs: {segment.bytes: 100MiB, min.cleanable.dirty.ratio: 0.25}}
  exact: {configs: {retention.exact: true}}
compatibility: FULL
schemas:
  money: {earlier: [{text: 'syntax = "proto3"; message Money {}'}], text: 'syntax = "proto3"; message Money { int64 cents = 1; }'}
  old: {references: {m.proto: "money:1"}, text: 'syntax = "proto3"; import "m.proto"; message Old { Money m = 1; }'}
  new: {references: {m.proto: money}, text: 'syntax = "proto3"; import "m.proto"; message New { Money m = 1; }'}
  json: {compatibility: NONE, text: '{"type": "object", "properties": {"b": {}, "a": {"maximum": 1.50}}}'}
  avro: {`+record(`{"name": "id", "type": "long", "doc": "<é>"}`)+`}
users:
  a-b: {password: {env: x}, mechanism: SCRAM-SHA-512, writes: orders, deny: {operations: Read, topic: "a*b", pattern: literal}}
  a.b: {password: {env: y}}
  Group:ops: {reads: "*", groups: ops-*}
quotas: [{all-users: true, produce: 1000001}, {ip: 192.0.2.7, connections: 5}]
groups: {g: {share.delivery.backoff.ms: 10s}}`)
	exported := first.export(t)
	if !strings.Contains(exported, "QUIRE_PASSWORD_A_B_2") || !strings.Contains(exported, "earlier:") {
		t.Errorf("the export is\n%s", exported)
	}
	text := strings.ReplaceAll(exported, "QUIRE_PASSWORD_ADMIN", "admin")
	first.expect(t, strings.ReplaceAll(exported, "QUIRE_PASSWORD", "UNSET"), nothing)
	second.expect(t, text, "not deletes")
	second.apply(t, text)
	if again := second.export(t); again != exported {
		t.Errorf("first:\n%s\nsecond:\n%s", exported, again)
	}
}

// manyTeams declares a topic and five ACLs for each.
func manyTeams(count int, retention string) string {
	var topics, users strings.Builder
	for i := range count {
		fmt.Fprintf(&topics, "  t%d: {partitions: 1, retention: %d%s}\n", i, i+1, retention)
		fmt.Fprintf(&users, "  u%d: {writes: t%[1]d, reads: t%[1]d, groups: g%[1]d%s}\n", i, retention)
	}
	return "topics:\n" + topics.String() + "users:\n" + users.String()
}

func TestRequestsDoNotGrowWithTopics(t *testing.T) {
	t.Parallel()
	s := start(t, 1).as("admin")
	s.apply(t, manyTeams(100, "d"))
	requests := func(teams int) int64 {
		before := s.requests.Load()
		if p := s.plan(t, manyTeams(teams, "h")); len(p.Changes) != 2*teams {
			t.Errorf("%d teams: %s", teams, p.Summary())
		}
		return s.requests.Load() - before
	}
	if few, many := requests(2), requests(100); many > few+1 { // one more if a new leader cannot tell an offset yet
		t.Errorf("%d requests for 2 topics, and %d for 100", few, many)
	}
}
