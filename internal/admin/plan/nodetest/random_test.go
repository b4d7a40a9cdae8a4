package nodetest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/quiretest"
)

var (
	topicNames = []string{"a", "b", "c"}
	userNames  = []string{"u", "v"}
)

// drawFile declares some of the topics, users and others, with few values so that two files often agree in part.
func drawFile(t *rapid.T, round int) string {
	pick := func(options ...string) string { return rapid.SampledFrom(options).Draw(t, "option") }
	object := func(members ...string) string {
		return "{" + strings.Join(slices.DeleteFunc(members, func(m string) bool { return m == "" }), ", ") + "}"
	}
	each := func(names []string, draw func() string) string {
		var members []string
		for _, name := range names {
			members = append(members, pick("", name+": "+draw(), name+": "+draw(), name+": "+draw(), name+": {absent: true}"))
		}
		return object(members...)
	}
	return object(
		"cluster: "+object(
			pick("", "log.retention.ms: 1d", "log.retention.ms: 90d", "log.retention.ms: default"),
			pick("", "log.cleanup.policy: compact", "log.cleanup.policy: default"),
		),
		"topics: "+each(topicNames, func() string {
			return object(pick("", fmt.Sprint("partitions: ", round)), "configs: "+object(
				pick("", "retention.ms: 2d", "retention.ms: 30d", "retention.ms: unlimited", "retention.ms: default"),
				pick("", "cleanup.policy: compact", "cleanup.policy: delete", "cleanup.policy: default"),
				pick("", "", "retention.bytes: 1GiB", "retention.bytes: default"),
				pick("", "segment.ms: 1h"),
			))
		}),
		"users: "+each(userNames, func() string {
			return object(
				pick("", "password: {env: one}", "password: {env: two}"), pick("", "reads: a", "reads: a*", "reads: '*'", "reads: [a, b]"),
				pick("", "deny: {operations: Read, topic: a}", "deny: {operations: Read, topic: [a*, b]}"),
			)
		}),
		"schemas: "+each([]string{"s"}, func() string {
			field := fmt.Sprintf(`{"name": "f%d", "type": "int", "default": 0}`, round)
			return object(pick("", "compatibility: FULL"), record(pick("", field)))
		}),
		pick("", "quotas: {user: u}", "quotas: {user: u, produce: 1MiB}", "quotas: {user: u, consume: 1MiB}"),
		pick("", "groups: {g: {}}", "groups: {g: {share.delivery.backoff.ms: 1s}}"),
	)
}

// keeping is what a topic keeps. A limit of -1 is none.
type keeping struct {
	id        [16]byte
	compacts  bool
	age, size int64
}

func (k keeping) keepsAllOf(other keeping) bool {
	atLeast := func(a, b int64) bool { return a < 0 || (b >= 0 && a >= b) }
	return k.id == other.id && (other.compacts || !k.compacts) && atLeast(k.age, other.age) && atLeast(k.size, other.size)
}

// A state is what the invariants are about, as a broker describes it.
type state struct {
	topics  map[string]keeping
	mayRead map[string]bool
}

func observe(t *rapid.T, a *client.Admin) state {
	s := state{map[string]keeping{}, map[string]bool{}}
	meta, err := a.Metadata(t.Context(), "test", topicNames)
	acls, aclErr := a.DescribeACLs(t.Context(), nil)
	if err := errors.Join(err, aclErr); err != nil {
		t.Fatal(err)
	}
	for _, topic := range meta.Topics {
		for _, user := range userNames {
			has := func(permission kmsg.ACLPermissionType) bool {
				return slices.ContainsFunc(acls, func(a client.ACL) bool {
					isAboutReading := a.Principal == "User:"+user && a.Operation == kmsg.ACLOperationRead
					return isAboutReading && a.Permission == permission && a.CoversTopic(*topic.Topic)
				})
			}
			s.mayRead[user+" "+*topic.Topic] = has(kmsg.ACLPermissionTypeAllow) && !has(kmsg.ACLPermissionTypeDeny)
		}
		if topic.ErrorCode != 0 {
			continue
		}
		configs, err := a.Configs(t.Context(), kmsg.ConfigResourceTypeTopic, *topic.Topic)
		if err != nil {
			t.Fatal(err)
		}
		value := func(key string) string {
			i := slices.IndexFunc(configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return c.Name == key })
			return *configs[i].Value
		}
		limit := func(key string) int64 {
			n, err := strconv.ParseInt(value(key), 10, 64)
			if err != nil || !strings.Contains(value("cleanup.policy"), "delete") {
				return -1
			}
			return n
		}
		s.topics[*topic.Topic] = keeping{
			topic.TopicID, strings.Contains(value("cleanup.policy"), "compact"), limit("retention.ms"), limit("retention.bytes"),
		}
	}
	return s
}

var errInterrupted = errors.New("interrupted")

// Each run begins with what the earlier ones have left, so the cluster is drawn too.
func TestInterruptedRunsConverge(t *testing.T) {
	t.Parallel()
	c := start(t, 1, quiretest.With("connection.failed.authentication.delay.ms", "0"))
	s, observer := c.as("admin"), c.as("admin").Admin
	var interruptions, deletions int
	rapid.Check(t, func(t *rapid.T) {
		s.around = nil
		s.apply(t, "{cluster: {log.retention.ms: default, log.cleanup.policy: default}, users: {u: {absent: true}, v: {absent: true}},"+
			"topics: {a: {absent: true}, b: {absent: true}, c: {absent: true}}, schemas: {s: {absent: true}}}")
		for round := 1; round <= 2; round++ {
			text := drawFile(t, round)
			p, err := plan.Make(t.Context(), s.Cluster, parse(t, text))
			if err != nil && strings.Contains(err.Error(), "which the file omits") {
				continue
			} else if err != nil {
				t.Fatalf("%v\n%s", err, text)
			}
			named := namedTopics(p)
			states := []state{observe(t, observer)}
			for left := 0; len(p.Changes) > 0; p = s.plan(t, text) {
				for topic := range namedTopics(p) {
					if !named[topic] {
						t.Fatalf("only a later plan deletes records of %s\n%s", topic, text)
					}
				}
				left = rapid.IntRange(1, 8).Draw(t, "changes before the interruption")
				s.around = func(changes bool, send func() error) error {
					if err := send(); err != nil || !changes {
						return err
					}
					states = append(states, observe(t, observer))
					if left--; left == 0 {
						return errInterrupted // the answer is lost
					}
					return nil
				}
				err := p.Apply(t.Context())
				if s.around = nil; left == 0 {
					interruptions++
				} else if rest := s.plan(t, text); err != nil || len(rest.Changes) > 0 {
					t.Fatalf("%v, and the rest is %q\n%s", err, rest.Lines(), text)
				}
				if len(states) > 30 {
					t.Fatalf("the runs do not converge\n%s", text)
				}
			}
			checkStates(t, states, named, text)
			deletions += len(named)
		}
	})
	if interruptions < 20 || deletions < 10 {
		t.Errorf("only %d interruptions and %d deletions were drawn", interruptions, deletions)
	}
}

func namedTopics(p *plan.Plan) map[string]bool {
	named := map[string]bool{}
	for _, c := range p.Changes {
		for _, d := range c.Deletions {
			named[d.Topic] = true
		}
	}
	return named
}

// checkStates checks I3 and I4 after each request.
func checkStates(t *rapid.T, states []state, named map[string]bool, text string) {
	first, last := states[0], states[len(states)-1]
	for i, now := range states {
		for name, before := range first.topics {
			planned, remains := last.topics[name]
			asBefore, asPlanned := now.topics[name].keepsAllOf(before), named[name] && (!remains || now.topics[name] == planned)
			if !asBefore && !asPlanned {
				t.Fatalf("after request %d, topic %s keeps %+v; before it kept %+v\n%s", i, name, now.topics[name], before, text)
			}
		}
		for what, allowed := range now.mayRead {
			if first.mayRead[what] == last.mayRead[what] && allowed != first.mayRead[what] {
				t.Fatalf("after request %d, reading is %t for %s\n%s", i, allowed, what, text)
			}
		}
	}
}
