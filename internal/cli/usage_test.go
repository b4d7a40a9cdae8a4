package cli

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/console"
	"github.com/quire-log/quire/internal/kafkatools/groups"
	"github.com/quire-log/quire/internal/testing/clitest"
)

// What the tools that look after a cluster say before they have a broker; the option table that may follow is cut off.
func TestAdminUsageErrors(t *testing.T) {
	const boot = "--bootstrap-server localhost:9092 "
	const taken = "Unexpected config names: "
	for _, c := range []struct{ tool, args, want string }{
		{"kafka-configs", boot + "--describe", "At least one entity type must be specified\n"},
		{"kafka-configs", "--describe --topic x", "Either --bootstrap-server or --bootstrap-controller must be specified.\n"},
		{"kafka-configs", boot + "--describe --topic x --broker 1", "Only 'users' and 'clients' entity types may be specified together\n"},
		{"kafka-configs", boot + "--describe --topic x --entity-name y", "--entity-{type,name,default} should not be used in conjunction with specific entity flags\n"},
		{"kafka-configs", boot + "--alter --user u --add-config a=1,b=2", "Only quota and SCRAM credential configs can be added for 'users' using --bootstrap-server. " + taken + "a,b\n"},
		{"kafka-configs", boot + "--alter --client u --delete-config x,y", "Only quota configs can be deleted for 'clients' using --bootstrap-server. " + taken + "x,y\n"},
		{"kafka-configs", boot + "--alter --topic x --add-config retention.ms", "Invalid entity config: "},
		{"kafka-configs", boot + "--describe --broker one", "The entity name for brokers must be a valid integer broker id, but it is: one\n"},
		{"kafka-configs", boot + "--describe --topic x --add-config a=b", "Option \"[describe]\" can't be used with option \"[add-config]\"\nOption "},
		{"kafka-configs", "--frob", "frob is not a recognized option\n"},
		{"kafka-consumer-groups", boot + "--list --describe", "Option [describe] takes one of these options: [group], [all-groups]\nOption "},
		{"kafka-consumer-groups", boot + "--list --members", "Exception in thread \"main\" joptsimple.UnavailableOptionException: Option(s) [members] are unavailable given other options on the command line\n"},
		{"kafka-consumer-groups", boot + "--list --group x", "Option \"[group]\" can't be used with option \"[list]\"\nOption "},
		{"kafka-consumer-groups", boot + "--list --state sleeping", "Invalid state list 'sleeping'. Valid states are: "},
		{"kafka-consumer-groups", boot + "--reset-offsets --group a --to-latest --to-earliest --dry-run", "Option \"[to-earliest]\" can't be used with option \"[to-latest]\"\nOption "},
		{"kafka-groups", "", "Missing required option(s) [bootstrap-server]\nOption "},
		{"kafka-groups", boot + "--list --group-type frob", "--group-type must be a valid group type.\njava.lang.IllegalArgumentException: --group-type must be a valid group type.\n\n"},
		{"kafka-delete-records", boot, "Missing required argument \"[offset-json-file]\"\nOption "},
		{"kafka-log-dirs", boot, "Missing required argument \"[describe]\"\nOption "},
		{"kafka-broker-api-versions", "--frob", "frob is not a recognized option\njoptsimple.UnrecognizedOptionException: frob is not a recognized option\n\n"},
		{"kafka-cluster", "--version", "usage: kafka-cluster [-h]\n       {cluster-id,unregister,unregister-controller,list-endpoints,api-versions}\n       ...\nkafka-cluster: error: unrecognized arguments: '--version'\n"},
	} {
		tool, ok := findTool(c.tool)
		if !ok {
			t.Fatalf("no %s", c.tool)
		}
		code, stdout, stderr := clitest.Run(tool.Run, "", strings.Fields(c.args)...)
		if code != 1 || stdout != "" || !strings.HasPrefix(stderr, c.want) {
			t.Errorf("%s %s: code %d, standard output %q\n got %.300q\nwant %q", c.tool, c.args, code, stdout, stderr, c.want)
		}
	}
}

// The text of help is recorded in testdata/script/help.txtar.
func TestToolVersions(t *testing.T) {
	for _, name := range []string{"kafka-topics", "kafka-get-offsets", "kafka-console-producer", "kafka-console-consumer", "kafka-configs",
		"kafka-consumer-groups", "kafka-groups", "kafka-delete-records", "kafka-log-dirs", "kafka-broker-api-versions"} {
		c, ok := findTool(name)
		if !ok {
			t.Fatalf("%s is not in the table of tools", name)
		}
		if code, stdout, stderr := clitest.Run(c.Run, "", "--version"); code != 0 || stdout != "4.4.0\n" || stderr != "" {
			t.Errorf("%s --version: code %d, %q, %q", name, code, stdout, stderr)
		}
	}
}

// What each tool says before it has a broker; the option table that may follow is cut off.
func TestUsageErrors(t *testing.T) {
	const boot = "--bootstrap-server localhost:9092 "
	for _, c := range []struct {
		tool, args string
		want       string // what standard error begins with
	}{
		{"kafka-topics", "", "Create, delete, describe, or change a topic.\nOption "},
		{"kafka-topics", boot + "--topic x", "Command must include exactly one action: --list, --describe, --create, --alter or --delete\nOption "},
		{"kafka-topics", "--list", "--bootstrap-server must be specified\njava.lang.IllegalArgumentException: --bootstrap-server must be specified\n\n"},
		{"kafka-topics", "--frob", "frob is not a recognized option\njoptsimple.UnrecognizedOptionException: frob is not a recognized option\n\n"},
		{"kafka-topics", boot + "--create", "Missing required argument \"[topic]\"\nOption "},
		{"kafka-topics", boot + "--create --topic x --replica-assignment 1 --partitions 2", "Option \"[replica-assignment]\" can't be used with option \"[partitions]\"\nOption "},
		{"kafka-topics", boot + "--list --partitions 2", "Option \"[partitions]\" can't be used with option \"[list]\"\nOption "},
		{"kafka-topics", boot + "--describe --topics-with-overrides --at-min-isr-partitions", "Option \"[at-min-isr-partitions]\" can't be used with option \"[topics-with-overrides]\"\nOption "},
		{"kafka-topics", boot + "--alter --topic x --config a=b", "Option combination \"[[bootstrap-server], [config]]\" can't be used with option \"[alter]\" (To alter topic configurations, the kafka-configs tool can be used.)\nOption "},
		{"kafka-topics", boot + "--list --command-config testdata/none", "testdata/none\njava.nio.file.NoSuchFileException: testdata/none\n\n"},
		{"kafka-topics", "--bootstrap-server nonsense --list", "Failed to create new KafkaAdminClient\norg.apache.kafka.common.KafkaException: Failed to create new KafkaAdminClient\nCaused by: org.apache.kafka.common.config.ConfigException: Invalid url in bootstrap.servers: nonsense\n\n"},
		{"kafka-get-offsets", "--frob", "Error occurred: frob is not a recognized option\n"},
		{"kafka-get-offsets", "--topic x", "Missing required argument \"[bootstrap-server]\"\nOption "},
		{"kafka-get-offsets", "--bootstrap-server nonsense", "Please provide valid host:port like host1:9091,host2:9092\n\nOption "},
		{"kafka-get-offsets", boot + "--topic-partitions x --partitions 1", "Error occurred: --topic-partitions cannot be used with --topic or --partitions\n"},
		{"kafka-get-offsets", boot + "--topic-partitions x:y", "Error occurred: org.apache.kafka.tools.TerseException: Invalid rule specification: x:y\njava.lang.RuntimeException: org.apache.kafka.tools.TerseException: Invalid rule specification: x:y\n"},
		{"kafka-get-offsets", boot + "--time soon", "Error occurred: Malformed time argument soon. Please use -1 or latest / -2 or earliest"},
		{"kafka-console-producer", "--topic x", "Error while validating the bootstrap address\n\nOption "},
		{"kafka-console-producer", boot + "--topic x --timeout soon", "Cannot parse argument 'soon' of option timeout\n"},
		{"kafka-console-producer", boot + "--topic x --line-reader a.B", "java.lang.ClassNotFoundException: a.B\n"},
		{"kafka-console-producer", boot + "--topic x --property a=b --reader-property a=b", "Options --reader-property and --property cannot be specified together.\nOption "},
		{"kafka-console-producer", boot + "--topic x --compression-codec brotli", "org.apache.kafka.common.config.ConfigException: Invalid value brotli for configuration compression.type: String must be one of: none, gzip, snappy, lz4, zstd\n"},
		{"kafka-console-producer", boot + "--topic x --command-property enable.idempotence=true --request-required-acks 1", "org.apache.kafka.common.config.ConfigException: Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence.\n"},
		{"kafka-console-consumer", boot, "Exactly one of the following arguments is required: [topic], [include]\nOption "},
		{"kafka-console-consumer", boot + "--topic x --offset 3", "The partition is required when offset is specified.\nOption "},
		{"kafka-console-consumer", boot + "--topic x --partition 0 --offset -1", "The provided offset value '-1' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long.\nOption "},
		{"kafka-console-consumer", boot + "--topic x --partition 0 --group g", "Options group and partition cannot be specified together.\nOption "},
		{"kafka-console-consumer", boot + "--topic x --formatter no.such.F", "no.such.F\nOption "},
		{"kafka-console-consumer", boot + "--topic x --from-beginning --command-property auto.offset.reset=latest", "Can't simultaneously specify --from-beginning and 'auto.offset.reset=latest', please remove one option\n"},
		{"kafka-console-consumer", boot + "--topic x --command-property security.protocol=TLS", "["},
	} {
		tool, ok := findTool(c.tool)
		if !ok {
			t.Fatalf("no %s", c.tool)
		}
		code, stdout, stderr := clitest.Run(tool.Run, "x\n", strings.Fields(c.args)...)
		if code != 1 || !strings.HasPrefix(stderr, c.want) {
			t.Errorf("%s %s: code %d\n got %.300q\nwant %q", c.tool, c.args, code, stderr, c.want)
		}
		if stdout != "" {
			t.Errorf("%s %s: standard output %q", c.tool, c.args, stdout)
		}
	}
}

func TestLookup(t *testing.T) {
	for _, name := range []string{"kafka-topics", "kafka-topics.sh"} {
		if _, ok := findTool(name); !ok {
			t.Errorf("no command %s", name)
		}
	}
	if code := Main([]string{"quire", "kafka-topic"}, nil, io.Discard, io.Discard); code != 2 {
		t.Errorf("an unknown command: code %d", code)
	}
	var out bytes.Buffer
	Main([]string{"/usr/bin/kafka-topics.sh", "--version"}, nil, &out, io.Discard)
	if out.String() != "4.4.0\n" {
		t.Errorf("by the name of a link: %q", out.String())
	}
}

// Of what is refused, the message; the table of options follows each.
func TestGroupToolsCommandLines(t *testing.T) {
	for _, c := range []struct {
		tool       command.Func
		line, want string
		code       int
	}{
		{groups.ShareGroups, "", "This tool helps to list, describe, delete and manage the offsets of share groups.", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --describe", "Option [describe] takes one of these options: [all-groups], [group]", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --delete", "Option [delete] takes the options [group] or [all-groups].", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --delete-offsets --group g", "Option [delete-offsets] takes the following options: [group], [topic]", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --reset-offsets --group g --topic t --to-earliest", "Option [reset-offsets] takes the option: [execute] or [dry-run]", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --reset-offsets --group g --topic t --execute --dry-run", "Option [reset-offsets] only accepts one of [execute] and [dry-run]", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --reset-offsets --group g --execute", "Option [reset-offsets] takes one of these options: [all-topics], [from-file], [topic]", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --reset-offsets --group g --topic t --to-earliest --to-latest --execute", `Option "[to-earliest]" can't be used with option "[to-latest]"`, 1},
		{groups.ShareGroups, "--bootstrap-server x:1", "Command must include exactly one action: --list, --describe, --delete, --reset-offsets, --delete-offsets.", 1},
		{groups.ShareGroups, "--bootstrap-server x:1 --list --frob", `Exception in thread "main" joptsimple.UnrecognizedOptionException: frob is not a recognized option`, 1},
		{groups.StreamsApplicationReset, "", "Missing required option(s) [application-id]", 1},
		{groups.StreamsApplicationReset, "--application-id a --to-earliest --to-latest", `Option "[to-earliest]" can't be used with option "[to-latest]"`, 1},
		{console.ShareConsumer, "", "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.", 1},
		{console.ShareConsumer, "--topic t", `Missing required argument "[bootstrap-server]"`, 1},
		{console.ShareConsumer, "--bootstrap-server x:1 --topic t --reject --release", "At most one of --reject and --release may be specified.", 1},
		{console.ShareConsumer, "--bootstrap-server x:1 --topic t --group a --command-property group.id=b",
			"The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--consumer-config') do not match. Detected group ids: 'a', 'b'", 1},
	} {
		var out, errs bytes.Buffer
		code := c.tool(command.Env{Stdout: &out, Stderr: &errs}, strings.Fields(c.line))
		if first, _, _ := strings.Cut(errs.String(), "\n"); code != c.code || first != c.want || out.Len() > 0 {
			t.Errorf("%q: code %d\n%s%s", c.line, code, out.String(), first)
		}
	}
	for _, tool := range []command.Func{groups.ShareGroups, groups.StreamsApplicationReset, console.ShareConsumer} {
		var out bytes.Buffer
		if code := tool(command.Env{Stdout: &out}, []string{"--version"}); code != 0 || out.String() != "4.4.0\n" {
			t.Errorf("--version: code %d, printed %q", code, out.String())
		}
	}
}
