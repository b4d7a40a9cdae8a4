package quiretest_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

const production = "testdata/production.yaml"

type dialFunc = func(context.Context, string, string) (net.Conn, error)

func fileWith(t testing.TB, text string) string {
	path := filepath.Join(t.TempDir(), "kafka.yaml")
	must.Succeed(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// mayWrite checks to which of the topics orders and salaries a user may write.
func (r *rig) mayWrite(user string, want ...string) {
	r.t.Helper()
	for _, topic := range []string{"orders", "salaries"} {
		err := r.client(user).ProduceSync(r.t.Context(), &kgo.Record{Topic: topic}).FirstErr()
		allowed := slices.Contains(want, topic)
		if (allowed && err != nil) || (!allowed && !errors.Is(err, kerr.TopicAuthorizationFailed)) {
			r.t.Errorf("%s writes to %s: %v", user, topic, err)
		}
	}
}

func TestTheFileOfProductionFitsAnyCluster(t *testing.T) {
	for nodes := 1; nodes <= 3; nodes++ {
		withRig(t, nodes, func(t *testing.T, r *rig) {
			r.mayWrite("shop", "orders")
			r.mayWrite("payroll", "salaries")
			r.mayWrite("CN=audit,O=Example", "orders")
			topics := must.Get(kadm.NewClient(r.client("quire-admin")).ListTopics(t.Context()))
			orders := topics["orders"].Partitions
			if len(orders) != 2 || len(orders[0].Replicas) != nodes || len(topics["a"].Partitions) != 2 || topics.Has("retired") {
				t.Errorf("the topics are %v", topics)
			}
		}, quiretest.WithApply(production), quiretest.WithTLS())
	}
}

func TestDeleteDataAppliesTheFilesAgain(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) {
		r.mayWrite("shop", "orders", "salaries")
		admin := kadm.NewClient(r.client("quire-admin"))
		must.Get(admin.DeleteTopics(t.Context(), "salaries", "_schemas"))
		must.Get(admin.DeleteACLs(t.Context(), kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
			Allow("User:shop").AllowHosts().Operations()))
		must.Get(admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).
			Allow("User:payroll").Operations(kadm.OpWrite)))
		fault := r.Inject(quiretest.Fault{API: kmsg.CreateACLs, Disconnect: true})
		r.DeleteData()

		if records := r.Records("orders", 0); len(records) > 0 || fault.Hits() > 0 {
			t.Errorf("%d records stay, and the fault has %d hits", len(records), fault.Hits())
		}
		r.mayWrite("shop", "orders", "salaries")
		r.mayWrite("payroll", "salaries")
		askRegistry(t, r.SchemaRegistryHTTPClient("shop"), r.SchemaRegistryURLs()[2]+"/subjects/orders-value/versions", "", "200 [1]")
	}, quiretest.WithApply(production), quiretest.WithACLs(quiretest.ACL{User: "shop", Operations: []string{"write"}, Topic: "salaries"}))
}

func TestAFilesUserHasThePasswordOfItsVariableOrOfAnOption(t *testing.T) {
	t.Setenv("QUIRE_TEST_SHOP_PASSWORD", "from the variable")
	withRig(t, 1, func(t *testing.T, r *rig) {
		for user, password := range map[string]string{"shop": "from the variable", "payroll": "from the option"} {
			login := kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
			c := must.Get(kgo.NewClient(kgo.SeedBrokers(r.Addrs()...), kgo.Dialer(r.client("").OptValue(kgo.Dialer).(dialFunc)), login))
			defer c.Close()
			check(t, c.Ping(t.Context()))
		}
		r.mayWrite("", "salaries")
	}, quiretest.WithApply(production), quiretest.WithUser("payroll", "from the option"))
}

func TestFilesTurnOnOnlyWhatTheyUse(t *testing.T) {
	const topics = "topics: {orders: {}, salaries: {}}\n"
	for users, allowed := range map[string][]string{
		"": {"orders", "salaries"},
		"users: {shop: {password: {env: QUIRE_TEST_UNSET}}}": {"orders", "salaries"},
		`users: {"*": {writes: orders}}`:                     {"orders"},
	} {
		withRig(t, 1, func(_ *testing.T, r *rig) { r.mayWrite("", allowed...) }, quiretest.WithApply(fileWith(t, topics+users)))
	}
}

func TestABadFileFailsTheStart(t *testing.T) {
	for text, want := range map[string]string{
		"topics:\n  orders:\n    partitons: 3":                                        "kafka.yaml:3: ",
		"topics:\n  orders:\n    partitions: 1\nschemas:\n  s: {text: x, type: avro}": "kafka.yaml:5: ",
	} {
		fails(t, want, func(t testing.TB) { quiretest.StartCluster(t, 1, quiretest.WithApply(fileWith(t, text))) })
	}
	fails(t, "need StartCluster", func(t testing.TB) { quiretest.Start(t, quiretest.WithApply(production)) })
}
