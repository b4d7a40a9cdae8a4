package cli_test

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// unusualLines are command lines in unusual forms, with their exit code and a part of their output.
// NODE stands for --bootstrap-server with a node's address, FILE for a server.properties, and _ for an empty word.
var unusualLines = []struct {
	line string
	code int
	want string
}{
	// Help and version.
	{"quire", 0, "Run a node:"},
	{"quire -h", 0, "Run a node:"},
	{"quire --help topic list", 0, "--internal"},
	{"quire help", 0, "Run a node:"},
	{"quire help nothing", 0, "Run a node:"},
	{"quire completion words -- topic create t -p x --re", 0, "--retention"},
	{"quire completion words -- topic create t --nothing --re", 0, "--retention"},
	{"quire help topic", 0, "add-partitions"},
	{"quire help topic nothing", 2, `no command "nothing"`},
	{"quire help explain config", 0, "quire explain config TOPIC KEY"},
	{"quire help dev fault delay", 0, "--after-handling"},
	{"quire help erase status", 0, "check only this TOPIC"},
	{"quire help kafka-topics.sh", 1, "--bootstrap-server"},
	{"quire topic -h", 0, "add-partitions"},
	{"quire topic list -help", 0, "--internal"},
	{"quire topic create --help --frob", 0, "--compact"},
	{"quire topic create a b -h", 0, "--compact"},
	{"quire serve -help", 0, "--override"},
	{"quire --version", 0, "Kafka 4.4.0"},
	{"quire --version --json", 0, `"kafka": "4.4.0"`},
	{"quire version --json=false", 0, "Kafka 4.4.0"},

	// Mistakes, which must not become commands.
	{"quire frob --help", 2, `no command "frob"`},
	{"quire _ topic list", 2, ""},
	{"quire -v", 2, "Flags go after the command"},
	{"quire --profile p topic list", 2, "Flags go after the command"},
	{"quire verfy", 2, "Did you mean verify?"},
	{"quire consumer-groups", 2, "Did you mean kafka-consumer-groups?"},
	{"quire topic", 2, "expected a command"},
	{"quire topic help list", 2, `no command "help"`},
	{"quire topic frob --help", 2, `no command "frob"`},
	{"quire topic --yes list delete NODE", 2, "expected a command before the flags"},
	{"quire topic --json list NODE", 2, "expected a command before the flags"},
	{"quire erase --topic t status NODE", 2, ""},
	{"quire erase --topic t --key k secret NODE", 2, "unexpected word"},
	{"quire dev --brokers 0 fault list", 2, ""},
	{"quire dev server.properties", 2, "use quire serve"},
	{"quire serve a b", 2, "expected one properties file, got 2"},
	{"quire serve _", 1, "the file name is empty"},
	{"quire topic list -json", 2, "unknown shorthand flag"},
	{"quire config", 2, ""},
	{"quire config check --effective FILE", 2, "quire config: --effective applies only to show"},
	{"quire explain leader --wait t NODE", 2, "quire explain: --wait is only for retention"},
	{"quire completion tcsh", 2, ""},

	// Flags before, between and after the other words.
	{"quire topic create -p2 t NODE --retention=-1 -c cleanup.policy=delete", 0, "Created topic t"},
	{"quire topic create NODE --partitions=1 -- -dash help status", 0, "Created topic -dash"},
	{"quire topic describe help NODE", 0, "help"},
	{"quire produce -kkey t -p 0 NODE", 0, ""},
	{"quire consume -fn1 t --show=key NODE", 0, "key\n"},
	{"quire consume --from -1 t NODE", 0, "value\n"},
	{"quire group reset --group g --topic t --shift-by -1 --execute NODE", 1, "Cannot shift offset"},
	{"quire erase --topic status --key forget --dry-run NODE", 0, ""},
	{"quire explain --json config t retention.ms NODE", 0, `"value": "-1"`},
	{"quire explain NODE --host ::1 leader t-0", 0, "t-0"},
	{"quire explain NODE config -- -dash retention.ms", 0, "retention.ms"},
	{"quire explain retention nothing NODE", 1, "quire explain: "},
	{"quire config --effective show FILE", 0, "num.io.threads"},
	{"quire config show FILE --effective", 0, "num.io.threads"},
	{"quire config check nothing", 1, "quire config: "},
	{"quire migrate --override a=b check nothing", 1, "quire migrate: "},
	{"quire cluster remove-voter -1", 2, "unknown shorthand flag"},
	{"quire cluster remove-voter -- -1", 2, `"-1" is not a node id`},

	// What the image and the chart call.
	{"quire container -b ADDRESS kafka-ready 1 60s", 0, ""},
	{"quire container kafka-ready --image x --bootstrap-servers=ADDRESS 1 60", 0, ""},
	{"quire container --keep-cluster-id convert nothing", 1, "quire container: "},
	{"quire container run --config nothing --keep-cluster-id extra", 2, ""},
	{"quire kubernetes prepare --root nothing", 1, "quire kubernetes prepare: "},
	{"quire kubernetes pre-stop --root=nothing --timeout 1s", 1, "quire kubernetes pre-stop: "},

	// Kafka's tools, also by the names of links.
	{"quire kafka-topics.sh --version", 0, "4.4.0"},
	{"quire kafka-topics -list NODE", 0, "-dash"},
	{"quire kafka-topics --help", 1, "--bootstrap-server"},
	{"quire kafka-storage help", 1, "'help'"},
	{"quire kafka-storage -h", 0, "random-uuid"},
	{"kafka-get-offsets.sh --topic t --time -2 NODE", 0, "t:0:0"},
	{"kafka-topics __complete", 1, "exactly one action"},
	{"kafka-nothing", 1, "is not one of quire's tools"},

	// What installed completion scripts call.
	{"quire completion words -- top", 0, "topic\n"},
	{"quire completion words --files -- _", 3, "kafka-topics\n"},
	{"quire completion words --files -- serve _", 0, ""},
	{"quire completion words --files -- help topic cr", 3, "create\n"},
	{"quire completion words --files -- explain ret", 3, "retention\n"},
	{"quire completion words --files -- explain NODE leader st", 3, "status\n"},
	{"quire completion words --files -- explain config t cleanup.p", 3, "cleanup.policy\n"},
	{"quire completion words --files -- explain leader --command-config _", 0, ""},
	{"quire completion words --files -- erase NODE --topic=st", 3, "--topic=status\n"},
	{"quire completion words --files -- backup create NODE --topic t,st", 3, "t,status\n"},
	{"quire completion words --files -- dev fault fail NOT_ENOUGH_REPLICAS_", 3, "NOT_ENOUGH_REPLICAS_AFTER_APPEND\n"},
	{"quire completion words --files -- kafka-topics.sh NODE --describe --topic st", 3, "status\n"},
	{"quire completion words --files -- kafka-topics NODE --topic=st", 3, "--topic=status\n"},
	{"quire completion words --files --", 3, ""},
}

func TestUnusualCommandLines(t *testing.T) {
	t.Parallel()
	address := quiretest.Start(t).Addr()
	names := strings.NewReplacer(
		"NODE", "--bootstrap-server="+address, "ADDRESS", address, "FILE", clitest.File(t, "server.properties", "num.partitions=2\n"))
	for _, c := range unusualLines {
		argv := strings.Fields(c.line)
		for i, word := range argv {
			argv[i] = names.Replace(word)
			if word == "_" {
				argv[i] = ""
			}
		}
		var out clitest.LockedBuffer
		code := cli.Main(argv, strings.NewReader("value\n"), &out, &out)
		if printed := out.String(); code != c.code || !strings.Contains(printed, c.want) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s", c.line, code, c.code, c.want, printed)
		}
	}
}
