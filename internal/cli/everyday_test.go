package cli_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/cli/records"
	"github.com/quire-log/quire/internal/cli/topics"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A user runs Quire's own commands, each with the same flags at its end.
type user struct {
	*testing.T
	flags string
}

func newUser(t *testing.T, opts ...quiretest.Option) (user, string) {
	t.Parallel()
	address := quiretest.Start(t, opts...).Addr()
	return user{t, "--bootstrap-server " + address}, address
}

var javaWords = regexp.MustCompile(`(?i)exception|java|org\.apache`)

// pipe runs a command with an input. It checks the exit code, and that the output has want, in which "..." matches anything
// and a space matches several. It returns standard output.
func (u user) pipe(stdin, line string, code int, want string) string {
	u.Helper()
	var stdout, both clitest.LockedBuffer
	got := cli.Main(strings.Fields("quire "+line+" "+u.flags), strings.NewReader(stdin), io.MultiWriter(&stdout, &both), &both)
	pattern := strings.NewReplacer(`\.\.\.`, "(?s:.*)", " ", " +").Replace(regexp.QuoteMeta(want))
	if got != code || !regexp.MustCompile(pattern).MatchString(both.String()) || javaWords.MatchString(both.String()) {
		u.Errorf("%s: code %d, want %d and %q in:\n%.2000s", line, got, code, want, both.String())
	}
	return stdout.String()
}

func (u user) run(line string, code int, want string) string {
	u.Helper()
	return u.pipe("", line, code, want)
}

// prints checks the whole standard output of a command that succeeds.
func (u user) prints(line, want string) {
	u.Helper()
	if got := u.run(line, 0, ""); got != want {
		u.Errorf("%s printed %.500q, want %.500q", line, got, want)
	}
}

func TestDescribeATopicThatIsBeingRestored(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1))
	store := "file://" + t.TempDir()
	u.run("backup create "+store, 0, "is good")
	u.run("backup restore "+store+" --topic t=u --keep-closed --yes", 0, "stay closed")
	u.run("topic describe u", 1, "topic u is closed until its restore is complete")
}

func TestEverydayTopics(t *testing.T) {
	u, address := newUser(t)
	u.prints("topic list --json", "[]\n")
	u.run("topic create orders -p 2 --retention 30d -c segment.bytes=100MiB", 0, "Created topic orders with 2 partitions and replication factor 1.")
	u.run("topic create orders users --compact --if-not-exists", 0, "Topic orders exists already.\nCreated topic users")
	u.prints("topic list", "TOPIC   PARTITIONS  REPLICAS\norders  2           1\nusers   1           1\n")
	u.pipe("a\nb\n", "produce orders -p 1", 0, "Wrote 2 records")
	u.run("topic describe orders", 0, "\n0 1 1 1 0 0 0 B ok\n1 1 1 1 0 2 ... B ok\n...retention.ms 2592000000 (30d) topic\nsegment.bytes 104857600 (100.0 MiB) topic\n")
	u.run("topic describe orders --json", 0, `"endOffset": 2`)
	u.run("topic config users cleanup.policy --json", 0, `"value": "compact"`)
	u.run("topic config orders retention.ms=unlimited max.message.bytes=2MB", 0, "max.message.bytes 2000000 (1.9 MiB) topic\nretention.ms -1 (unlimited) topic")
	for _, change := range []string{"retention.ms=7", "retention.bytes=1GiB", "cleanup.policy=compact", "--reset retention.ms"} {
		u.run("topic config orders "+change, 1, "deletes the records of orders...--yes")
	}
	u.run("topic config orders", 0, "cleanup.policy delete default...\nretention.bytes -1 (unlimited) default\nretention.ms -1 (unlimited) topic")
	u.run("topic config orders --reset retention.ms --yes", 0, "retention.ms 604800000 (7d) default")
	for line, want := range map[string]string{
		"topic create":                                      "expected a topic name",
		"topic create --topic t":                            "leave out --topic",
		"topic create t -p 0":                               "at least 1",
		"topic create t --retention 7":                      "needs a unit, such as 7d",
		"topic create t --retention 1d -c retention.ms=1h":  "retention.ms is set twice",
		"topic create t retention.ms=1h":                    "needs --config",
		"topic config orders retention=1d":                  "did you mean retention.ms?",
		"topic config orders retention.bytes=1,5GB":         "not a size",
		"topic config orders segment.bytes=10GiB":           "segment.bytes",
		"topic config orders cleanup.policy=never":          "must be one of",
		"topic config orders segment.ms=1h --reset segment": "did you mean segment.ms?",
		"topic describe orders users":                       `unexpected argument "users"`,
		"topic create t 3":                                  "write --partitions 3",
		"topic create t --replicas 3":                       "did you mean --replication-factor?",
		"topic config orders retention.ms 1d":               "write retention.ms=1d",
		"topic config orders partitions=8":                  "quire topic add-partitions",
		"topic add-partitions orders 8":                     "--total",
		"--profile prod topic list":                         "Flags go after the command",
		"topic lsit":                                        "did you mean list?",
	} {
		u.run(line, command.ExitUsage, want)
	}
	u.run("topic create orders", 1, "already exists")
	u.run("topic create t -r 3", 1, "only 1 broker")
	u.run("topic describe ordrs", 1, `no such topic "ordrs"; did you mean orders?`)
	u.run("topic delete orders", 1, "all records of orders: up to 2 records...Delete orders from "+address+"?...--yes")
	u.run("topic delete orders nothing --yes", 1, `no such topic "nothing"`)
	u.run("consume orders -g g -n 1", 0, "a")
	u.run("topic delete __consumer_offsets --yes", 1, "internal topic")
	u.run("topic add-partitions __consumer_offsets --total 99 --yes", 1, "internal topic")
	u.run("topic add-partitions orders --total 1 --yes", 1, "has 2 partitions, and none can be removed")
	u.run("topic add-partitions users --total 3", 1, "cannot be undone...66% of the keys...from 1 to 3 partitions...--yes")
	u.prints("topic add-partitions users --total 3 --yes", "Topic users now has 3 partitions.\n")
	u.prints("topic add-partitions users --total 3", "Topic users has 3 partitions already.\n")
	u.run("topic list --internal", 0, "__consumer_offsets...orders")
	for _, answer := range []string{"n\n", "y\n"} {
		var out strings.Builder
		env := command.Env{Stdin: strings.NewReader(answer), Stdout: &out, Stderr: &out, Terminal: true}
		code := clitest.Func(topics.Delete, "topic")(env, []string{"orders", "--bootstrap-server", address})
		if deleted := strings.Contains(out.String(), "Deleted topic orders."); deleted != (answer == "y\n") || deleted != (code == 0) {
			t.Errorf("the answer %q: code %d\n%s", answer, code, out.String())
		}
	}
	u.run("produce orders", 1, "no such topic")
}

func TestEverydayWithABrokerDown(t *testing.T) {
	t.Parallel()
	c := quiretest.StartCluster(t, 3)
	u := user{t, "--bootstrap-server " + c.Addr(3) + "," + c.Addr(1)}
	tool(t, c.Addr(1), "", "kafka-topics", "--create", "--topic", "single", "--replica-assignment", "1,3")
	u.run("topic create safe -r 3 --retention unlimited", 0, "")
	u.pipe("a\n", "produce single -p 0", 0, "")
	c.Stop(3)
	(&secured{T: t}).await("the partition is offline", func() bool {
		return strings.Contains(tool(t, c.Addr(1), "", "kafka-topics", "--describe", "--topic", "single"), "Leader: none") &&
			strings.Contains(tool(t, c.Addr(2), "", "kafka-topics", "--describe", "--topic", "single"), "Leader: none")
	})
	u.run("topic describe single", 0, " ok\n1 - 3 ...- - - offline")
	u.run("consume single", 1, "partition 1 of single has no leader")
	u.prints("consume single -p 0", "a\n")
	u.pipe("b\n", "produce safe", 0, "Wrote 1 record")
	u.prints("consume safe", "b\n")
	u.run("topic describe safe", 0, "under-replicated")
}

func TestEverydayWithAnOfflineLog(t *testing.T) {
	t.Parallel()
	guardtest.Expect(t, guardtest.DamagedFiles...)
	dir := t.TempDir()
	must.Succeed(t, quiretest.Start(t, quiretest.OnDisk(dir), quiretest.WithTopic("t", 2)).Close(t.Context()))
	must.Succeed(t, os.WriteFile(filepath.Join(dir, "t-1", "partition.metadata"), []byte("junk"), 0o600))
	u := user{t, "--bootstrap-server " + quiretest.Start(t, quiretest.OnDisk(dir)).Addr()}
	u.pipe("a\n", "produce t -p 0", 0, "")
	u.run("topic describe t", 0, " ok\n1 1 1 1 - - - offline")
	u.run("consume t", 1, "the log of partition 1 of t is offline")
	u.prints("consume t -p 0", "a\n")
}

func TestEverydayRecords(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 1), quiretest.WithTopic("copy", 1), quiretest.WithTopic("large", 1, "max.message.bytes=3000000"),
		quiretest.WithTopic("small", 1, "max.message.bytes=2000"), quiretest.WithTopic("table", 1, "cleanup.policy=compact"))
	u.prints("consume t", "")
	for _, saved := range []string{"k:é\nl:2", "\xef\xbb\xbfk:é\r\n\r\nl:2\r\n", "\xff\xfek\x00:\x00\xe9\x00\r\x00\n\x00l\x00:\x002\x00"} {
		u.pipe(saved, "produce t -K : -H h=1 -z zstd", 0, "Wrote 2 records to t.")
		u.prints("consume t --from -2 --show headers,key,value", "h=1\tk\té\nh=1\tl\t2\n")
	}
	u.pipe("\xff\x1b\r\n", "produce t --whole", 0, "Wrote 1 record")
	u.run("produce t --tombstone --key k", 0, "Wrote 1 record")
	u.prints("consume t --from 6", "\xff\x1b\r\n\nnull\n")
	u.prints("consume t --from 6 -n 1 --show offset,value", "6\t\\xff\\x1b\\r\\n\n")
	u.prints("consume t --from 1 --until 3", "2\né\n")
	u.prints("consume t --from 1000", "")
	all := u.run("consume t --json", 0, `"key":null,"value":null,"valueBase64":"/xsNCg=="`)
	u.pipe(all, "produce copy --json", 0, "Wrote 8 records")
	u.prints("consume copy --json", strings.ReplaceAll(all, `"topic":"t"`, `"topic":"copy"`))

	// 1577836800000 is 2020-01-01.
	u.pipe(`{"key":"k","value":"old","timestamp":1577836800000}`+"\n"+`{"key":"k","value":"new"}`, "produce table --json", 0, "")
	u.prints("consume table --until 2020-01-02 --from 2020-01-01T00:00Z --show time,value", "2020-01-01T00:00:00.000Z\told\n")
	u.prints("consume table --from 1d", "new\n")

	long := strings.Repeat("x", 2_000_000) + "\n"
	u.pipe(long, "produce large", 0, "Wrote 1 record")
	u.prints("consume large", long)
	u.pipe(strings.Repeat(long[:100]+"\n", 1000), "produce small", 0, "Wrote 1000 records")
	u.pipe("a\n"+long+"b\n", "produce small", 1, "Wrote 1 record to small.\nquire produce: line 2 is too large")
	u.pipe(long, "produce t --whole", 1, "too large")
	u.pipe("a:1\nb\nc:3\n", "produce t -K :", 1, "Wrote 1 record to t.\nquire produce: line 2: the key separator")
	u.pipe("a\n", "produce table", 1, "a compacted topic needs --key")
	u.pipe(`{"id":1}`, "produce t --json", 1, `line 1: not a record...unknown field "id"`)
	u.pipe(`{"key":"k"}`, "produce t --json", 1, `"value" is missing`)
	u.run("produce t -p 1", 1, "no partition 1")
	u.run("consume t -p 0,1", 1, "no partition 1")
	for line, want := range map[string]string{
		"produce t --key k --json": "either --key or --json", "produce t -H h": "KEY=VALUE", "produce t -z zip": "no compression",
		"consume t --from yesterday": "not a position", "consume t --show vlaue": "did you mean value?", "consume t -n 0": "at least 1",
		"consume t -f --until 3": "does not go with", "consume t -g g --from 3": "quire group reset",
	} {
		u.run(line, command.ExitUsage, want)
	}
}

func TestEverydayProduceGivesUp(t *testing.T) {
	var faults quiretest.Faults
	u, _ := newUser(t, quiretest.WithTopic("t", 1), quiretest.WithFaults(&faults))
	faults.Inject(quiretest.Fault{API: kmsg.Produce, Err: kerr.NotEnoughReplicas})
	u.pipe("a\n", "produce t --command-config "+clitest.File(t, "c", "request.timeout.ms=1000\ndelivery.timeout.ms=1100"), 1, "Wrote 0 records...did not acknowledge")
}

// A reading ends although its last offsets hold nothing that it may see.
func TestEverydayConsumeEndsAtTransactions(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("t", 1))
	begin := func(value string) *kgo.Client {
		cl, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.TransactionalID(value), kgo.DefaultProduceTopic("t"))
		must.Succeed(t, err)
		t.Cleanup(cl.Close)
		must.Succeed(t, cl.BeginTransaction())
		must.Succeed(t, cl.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr())
		return cl
	}
	u.pipe("plain\n", "produce t", 0, "")
	aborted := begin("aborted")
	begin("open")
	must.Succeed(t, aborted.EndTransaction(t.Context(), kgo.TryAbort))
	u.prints("consume t", "plain\n")
	u.prints("consume t --uncommitted", "plain\naborted\nopen\n")
}

func TestEverydayGroups(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("orders", 1))
	u.pipe("a\nb\nc\n", "produce orders", 0, "")
	u.prints("consume orders --group billing -n 2", "a\nb\n")
	u.prints("group list", "GROUP    TYPE     STATE  MEMBERS  LAG\nbilling  classic  Empty  0        1\n")
	u.run("group describe billing", 0, "has 0 members and a lag of 1...\norders 0 2 3 1\n")
	for _, line := range []string{"describe", "delete --yes billing", "lag", "lag --json", "events", "reset --topic orders --to-earliest --execute"} {
		u.run("group "+line+" biling", 1, `no such group "biling"; did you mean billing?`)
	}
	u.run("group reset --group biling --topic orders --to-earliest", 0, "does not exist yet; did you mean billing?")
	u.run("group reset billing --topic ordrs --to-earliest", 1, "did you mean orders?")
	for _, target := range []string{"--to-datetime 2020-01-31T12:00:00Z", "--to-datetime 2020-01-31", "--to-datetime 2020-01-31T12:00:00.000", "--by-duration 1h", "--by-duration PT1H", "--shift-by -9"} {
		u.run("group reset billing --all-topics "+target, 0, "orders 0 2 0 -2")
	}
	u.run("group reset billing --all-topics --to-datetime 31.01.2020", 2, "write it like 2026-01-31")
	u.run("group reset billing --all-topics --by-duration 1", 2, "write it like")

	// A member follows until a signal, and commits what it printed.
	var out clitest.LockedBuffer
	signals, ended := make(chan os.Signal, 1), make(chan int)
	go func() {
		env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return signals }}
		ended <- clitest.Func(records.Consume)(env,
			[]string{"orders", "-g", "billing", "--bootstrap-server", address})
	}()
	u.pipe("d\n", "produce orders", 0, "")
	(&secured{T: t}).await("the member prints the rest", func() bool { return out.String() == "c\nd\n" })
	u.run("group describe billing", 0, "is Stable. It has 1 member...quire-consume /127.0.0.1 orders:0\n")
	u.run("group delete billing --yes", 1, "it has members")
	signals <- syscall.SIGINT
	if code := <-ended; code != 130 {
		t.Errorf("code %d\n%s", code, out.String())
	}
	u.run("group describe billing --json", 0, "\"lag\": 0,...\"committed\": 4")

	tool(t, address, "", "kafka-share-groups", "--reset-offsets", "--group", "workers", "--topic", "orders", "--to-earliest", "--execute")
	u.run("group describe workers", 0, "(share) is Empty...\norders 0 0 4 4\n")

	u.run("group delete workers billing", 1, "Delete billing, workers...--yes")
	u.prints("group delete workers billing --yes", "Deleted group billing.\nDeleted group workers.\n")
	u.prints("group list --json", "[]\n")
}

func TestEverydayAccess(t *testing.T) {
	s := newSecured(t)
	at := "--bootstrap-server " + s.start(saslListener+`sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_root=root-secret;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:root
group.initial.rebalance.delay.ms=0
`).Addr()
	as := func(mechanism, name, password string) user {
		return user{t, at + " --command-config " + s.file(password, saslLogin(mechanism, fmt.Sprintf("username=%s password=%s", name, password)))}
	}
	root, shop := as("PLAIN", "root", "root-secret"), as("SCRAM-SHA-512", "shop", "shop-secret")
	user{t, at}.run("topic list", 1, "may need a login...--command-config")
	root.run("user create shop", 1, "--password-stdin")
	root.pipe("\n", "user create shop --password-stdin", 1, "not empty")
	root.pipe("\xef\xbb\xbfshop-secret\r\n", "user create shop --password-stdin", 0, "Created user shop, which logs in with SCRAM-SHA-512.")
	root.run("user create shop --generate", 1, "exists already")
	root.run("user create old --generate --mechanism scram-sha-256", 0, "once a listener has SCRAM-SHA-256")
	root.prints("user list", "USER  MECHANISMS\nold   SCRAM-SHA-256\nshop  SCRAM-SHA-256,SCRAM-SHA-512\n")
	root.run("acl add shopp --operation Read --topic elsewhere", 0, `Note: there is no SCRAM user "shopp"; did you mean shop?`)
	root.run("acl remove shopp --all --yes", 0, "")
	root.run("acl add Group:ops --operation Read --topic elsewhere", 0, `Warning: ACLs for "Group:ops" match nobody until`)
	root.run("explain acl ann Read Topic:elsewhere --member-of ops", 0, "ALLOWED")
	root.run("acl remove Group:ops --all --yes", 0, "")
	as("SCRAM-SHA-256", "shop", "other-secret").run("topic list", 1, "enabled mechanisms are [")
	root.run("topic create orders", 0, "")
	root.pipe("a\n", "produce orders", 0, "")

	denied := func(needs map[string]string) {
		t.Helper()
		for line, permission := range needs {
			shop.pipe("x\n", line, 1, "permission denied: this needs "+permission)
		}
	}
	shop.prints("topic list --json", "[]\n")
	denied(map[string]string{
		"topic describe orders": "Describe on topic orders", "topic create t": "Create on topic t", "group describe g": "Describe on group g",
		"user list": "Describe on the cluster", "acl list": "Describe on the cluster", "acl add shop --producer --topic t": "Alter on the cluster",
	})
	root.run("acl add shop --operation describe --topic ord --prefix", 0, "User:shop allow Describe topic ord prefixed *")
	root.run("acl add shop --operation Describe --cluster", 0, "cluster kafka-cluster")
	shop.run("topic describe orders", 0, "0 1 1 1 0 1")
	shop.run("user delete shop --dry-run", 1, "Warning: you are logged in as shop...needs Alter on the cluster")
	denied(map[string]string{
		"produce orders": "Write on topic orders", "consume orders": "Read on topic orders", "consume orders -g g": "Read on group g",
		"topic config orders": "DescribeConfigs on topic orders", "topic config orders segment.ms=1h": "AlterConfigs on topic orders",
		"topic delete orders --yes": "Delete on topic orders", "user delete old --yes": "Alter on the cluster",
		"topic trim orders --before end --yes": "Delete on topic orders", "quota list": "DescribeConfigs on the cluster",
		"quota set --user shop --produce 1GiB":        "AlterConfigs on the cluster",
		"topic add-partitions orders --total 2 --yes": "Alter on topic orders", "group delete g --yes": "Delete on group g",
	})
	root.run("acl add shop --producer --consumer --topic orders --group g", 0, "")
	shop.pipe("b\n", "produce orders", 0, "Wrote 1 record")
	shop.prints("consume orders -g g -n 2", "a\nb\n")
	root.run("acl add * --deny --operation Write --topic *", 0, "User:* deny Write topic * literal")
	denied(map[string]string{"produce orders": "Write on topic orders"})
	var listed []map[string]string
	must.Succeed(t, json.Unmarshal([]byte(root.run("acl list shop --topic orders --json", 0, "")), &listed))
	if len(listed) != 6 { // the wildcard, the prefix, and four of the roles
		t.Errorf("the ACLs for orders: %v", listed)
	}
	for line, want := range map[string]string{
		"acl add shop --producer": "expected a resource", "acl add shop --topic t": "expected either --operation", "acl add shop --producer --group g": "leave out --group",
		"acl add shop --producer --topic t*": "--prefix", "acl add shop --operation Write --group g": "it has Read, Describe", "acl add user:shop --producer --topic t": "User:shop?",
		"acl add shop --producer --topic t --host example.com": "not an IP address", "acl remove shop": "either --all or resources", "user create User:a": "is a principal",
	} {
		root.run(line, command.ExitUsage, want)
	}
	root.run("acl remove shop --all", 1, "Remove 7 ACLs...--yes")
	root.run("acl remove shop --producer --topic orders --yes", 0, "Removed 3 ACLs.")
	root.run("acl remove shop --group g --deny --yes", 1, "no ACL of User:shop matches")
	root.run("acl remove shop --all --yes", 0, "Removed 4 ACLs.")
	root.prints("acl list", "PRINCIPAL  PERMISSION  OPERATION  TYPE   NAME  PATTERN  HOST\nUser:*     deny        Write      topic  *     literal  *\n")

	renewed := as("SCRAM-SHA-512", "shop", strings.TrimSpace(root.run("user password shop --generate", 0, "Changed")))
	shop.run("topic list", 1, "invalid credentials...Check the user and the password")
	renewed.run("topic list", 0, "TOPIC")
	root.run("user delete shpo --yes", 1, "did you mean shop?")
	root.run("user delete shop", 1, "--yes")
	root.run("user delete shop --yes", 0, "Deleted user shop.")
	renewed.run("topic list", 1, "invalid credentials")
}

func TestEverydayProfiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("QUIRE_PROFILE_DIR", filepath.Join(dir, "profiles"))
	t.Chdir(dir)
	const password = `p"a\ss-secret`
	secure := quiretest.Start(t, quiretest.WithTopic("private", 1), quiretest.With("listeners", "SASL_PLAINTEXT://127.0.0.1:0"), quiretest.With("sasl.enabled.mechanisms", "PLAIN"),
		quiretest.With("listener.name.sasl_plaintext.plain.sasl.jaas.config", fmt.Sprintf("org.apache.kafka.common.security.plain.PlainLoginModule required user_shop=%q;", password))).Addr()
	open := quiretest.Start(t, quiretest.WithTopic("public", 1)).Addr()
	u := user{T: t}
	u.pipe(password, "profile save prod --use --user shop --mechanism plain --password-stdin --bootstrap-server "+secure, 0, "now use profile prod")
	u.run("topic list", 0, "private")
	u.run("explain config private retention.ms", 0, "604800000")
	u.run("topic list --bootstrap-server "+open, 0, "public") // a login there would fail
	u.run("topic list --profile prod --bootstrap-server "+open, 1, "credentials are not sent")
	var report struct {
		Checks []struct{ State, Message string }
	}
	var out strings.Builder
	cli.Main([]string{"quire", "doctor", "--json"}, nil, &out, io.Discard) // its code depends on this machine
	if err := json.Unmarshal([]byte(out.String()), &report); err != nil || !strings.Contains(fmt.Sprint(report), "{ok 1 partition of 1 topic") {
		t.Errorf("doctor: %v\n%s", err, out.String())
	}

	must.Succeed(t, os.WriteFile("id", []byte("id=mine"), 0o600))
	must.Succeed(t, os.WriteFile("c.properties", []byte("\xef\xbb\xbfbootstrap.servers="+open+"\r\nssl.truststore.location=ca.pem\r\nmy.token=x-secret\r\nclient.id=${f:id:id}\r\n"+
		"config.providers=f\r\nconfig.providers.f.class=org.apache.kafka.common.config.provider.FileConfigProvider\r\n"), 0o600))
	u.run("profile save test --command-config c.properties", 0, "Saved profile test.")
	u.run("profile save test --command-config c.properties", 1, "Replace profile test?")
	t.Chdir(t.TempDir())
	u.run("topic list --profile test", 0, "public")
	u.run("acl list --profile test", 1, "has no authorizer")
	u.run("profile list", 0, "prod * "+secure+" SASL_PLAINTEXT shop\ntest "+open+" PLAINTEXT -")
	out.Reset()
	for _, line := range []string{"show", "show test", "show --json", "show test --json", "list --json"} {
		cli.Main(strings.Fields("quire profile "+line), nil, &out, &out)
	}
	if strings.Contains(out.String(), "-secret") || !strings.Contains(out.String(), filepath.Join(dir, "ca.pem")) {
		t.Errorf("the profiles are shown as\n%s", out.String())
	}
	if info, err := os.Stat(filepath.Join(dir, "profiles", "prod.properties")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the profile is not private: %v", err)
	}
	u.run("profile save ../x --bootstrap-server "+open, 1, "not a profile name")
	u.run("profile save x --bootstrap-server kafka", 1, "HOST:PORT")
	u.run("profile save x --ca none.pem --bootstrap-server "+open, 1, "no such file")
	u.run("profile use tset", 1, "did you mean test?")
	u.prints("completion words -- topic list --profile t", "test\n")
	u.run("profile delete prod", 1, "--yes")
	u.run("profile delete prod --yes", 0, "No profile is in use.")
	u.run("profile show", 1, "no profile is in use")
}

func TestEverydayCompletion(t *testing.T) {
	u, address := newUser(t, quiretest.WithTopic("orders", 1))
	const group = "a:$(true)*"
	u.run("group reset --topic orders --to-earliest --execute --group "+group, 0, "")
	u.run("group reset --topic orders --to-earliest --execute --group a\x1b[2J", 0, `Group a\x1b[2J`)
	for _, c := range []struct{ command, word, want string }{
		{"topic describe --json", "o", "orders"}, {"topic delete x", "o", "orders"}, {"topic describe orders", "o", ""}, {"topic create", "o", ""},
		{"consume -n 1", "o", "orders"}, {"explain leader", "o", "orders"}, {"group lag", "a", group}, {"acl list", "--topic=o", "--topic=orders"},
	} {
		got := user{T: t}.run("completion words -- "+c.command+" "+u.flags+" "+c.word, 0, "")
		if strings.TrimSpace(got) != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("there is no bash")
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	script := user{T: t}.run("completion bash", 0, "") + `quire() { echo '` + group + `'; }
COMP_WORDS=(quire group lag --bootstrap-server ` + address + ` a :) COMP_CWORD=6; _quire quire; echo "${COMPREPLY[@]}"`
	if got, err := exec.CommandContext(ctx, "bash", "-c", script).CombinedOutput(); err != nil || string(got) != `\$\(true\)\*`+"\n" {
		t.Errorf("bash completes %q (%v)", got, err)
	}
}

func TestEverydaySchemas(t *testing.T) {
	registry := srfake.New(srfake.WithAuth("Basic YW5uOnNlY3JldA=="))
	defer registry.Close()
	registry.SeedSchema("orders-value", 1, 1, sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"total","type":"int"}]}`})
	u, _ := newUser(t, withoutRegistry, quiretest.WithTopic("orders", 1))
	login := " --command-config " + clitest.File(t, "client.properties", "schema.registry.url="+registry.URL()+"\nbasic.auth.user.info=ann:secret\n")
	u.run("produce orders --subject orders-value", 1, "needs --schema-registry")
	u.run("produce orders --subject orders-value --schema-registry "+registry.URL(), 1, "check its login")
	u.pipe("{\"total\":5}\n{\"total\":30}\n{\"totl\":1}\n", "produce orders --subject orders-value"+login, 1, "line 3: it does not fit schema 1")
	u.prints("consume orders", "\x00\x00\x00\x00\x01\n\n\x00\x00\x00\x00\x01<\n")
	u.prints("consume orders --where total>20"+login, "{\"total\":30}\n")
	u.run("consume orders --json -n 1"+login, 0, `"value":"\u0000\u0000\u0000\u0000\u0001\n","headers":[],"decodedValue":{"total":5}}`)
	u.run("consume orders --format auto", 0, "(schema 1) at offset 0 of partition 0 is not decoded: no schema registry is configured")
	u.run("consume orders --where total", 2, "expected FIELD")
	u.run("consume orders --format xml", 2, "expected one of")

	// A group keeps the records that its filter could not test.
	stopped := srfake.New()
	stopped.Close()
	u.pipe(`{"total":40}`, "produce orders", 0, "")
	u.run("consume orders -g g -n 1 --where total>20 --schema-registry "+stopped.URL(), 1, "--where cannot test offset 0 of partition 0, because the schema registry does not answer")
	u.prints("consume orders -g g -n 1 --where total>20"+login, "{\"total\":30}\n")
	u.pipe(`{"total":NaN}`, "produce orders", 0, "")
	u.run("consume orders --where total>20"+login, 0, "offset 3 of partition 0 is not decoded: it is not JSON")
}

func TestProfileNamesASchemaRegistry(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", filepath.Join(t.TempDir(), "profiles"))
	registry := srfake.New()
	defer registry.Close()
	registry.SeedSchema("orders-value", 1, 1, sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"total","type":"int"}]}`})
	save := "profile save shop --bootstrap-server " + quiretest.Start(t, quiretest.WithTopic("orders", 1)).Addr()
	other := clitest.File(t, "client.properties", "schema.registry.url=http://127.0.0.1:1\nbasic.auth.user.info=ann:secret\n")
	u := user{T: t}
	u.run(save+" --schema-registry registry:8081", 1, "expected http://HOST:PORT")
	u.run(save+" --command-config "+other+" --schema-registry "+registry.URL(), 1, "names another registry")
	u.run(save+" --schema-registry "+registry.URL(), 0, "Saved profile shop")
	u.pipe(`{"total":5}`, "produce orders --subject orders-value --profile shop", 0, "Wrote 1 record")
	u.prints("consume orders --profile shop", "{\"total\":5}\n")
}
