package serve

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestConfigCheck(t *testing.T) {
	name := clitest.File(t, "server.properties", "# a comment\nnode.id=1\nlog.retenton.hours=24\nnum.io.threads=zero\nlog.segment.bytes = 1\n")
	code, stdout, _ := clitest.Run(Config, "", "check", name)
	want := `FILE:5: error: log.segment.bytes=1: Value must be at least 1048576
FILE:4: error: num.io.threads=zero: Not a number of type INT
FILE:3: warning: log.retenton.hours: unknown; did you mean log.retention.hours?
FILE: the configuration is invalid: 2 errors
`
	if got := strings.ReplaceAll(stdout, name, "FILE"); code != command.ExitFailure || got != want {
		t.Errorf("code %d, printed\n%s", code, got)
	}
	// What breaks a rule over several keys.
	name = clitest.File(t, "server.properties", "listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://0.0.0.0:9092\n")
	code, stdout, _ = clitest.Run(Config, "", "check", name)
	if want := name + ":2: error: advertised.listeners=PLAINTEXT://0.0.0.0:9092: advertised.listeners cannot use the nonroutable meta-address 0.0.0.0. Use a routable IP address.\n"; code != command.ExitFailure || !strings.HasPrefix(stdout, want) {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
	// What a start finds out of logins.
	const sasl = "listeners=SASL_PLAINTEXT://:9092\nsasl.enabled.mechanisms=PLAIN\n"
	name = clitest.File(t, "server.properties", sasl)
	code, stdout, _ = clitest.Run(Config, "", "check", name)
	if want := name + ": error: listener SASL_PLAINTEXT: PLAIN is among sasl.enabled.mechanisms, but listener.name.sasl_plaintext.plain.sasl.jaas.config, which names its users, is not set; it can be "; code != command.ExitFailure || !strings.HasPrefix(stdout, want) {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
	name = clitest.File(t, "server.properties", sasl+`listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";`+"\n")
	if code, stdout, _ := clitest.Run(Config, "", "check", name); code != command.ExitOK || !strings.Contains(stdout, "note: /metrics") {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
	name = clitest.File(t, "server.properties", "log.retention.hours=24\n")
	want = name + ": note: " + config.FsyncNote(config.Layers{Static: config.Complete(nil)}) + "\n" +
		name + ": 1 setting, the configuration is valid\n"
	if code, stdout, _ := clitest.Run(Config, "", "check", name); code != command.ExitOK || stdout != want {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
}

func TestConfigShow(t *testing.T) {
	name := clitest.File(t, "server.properties", "node.id=7\nlog.retention.hours=24\nssl.key.password=secret\nmy.own.key=secret\n")
	code, stdout, _ := clitest.Run(Config, "", "show", name)
	lines := strings.Split(stdout, "\n")
	for i, want := range []string{"log.retention.hours=24", "my.own.key=[hidden]", "node.id=7", "ssl.key.password=[hidden]", ""} {
		if word, _, _ := strings.Cut(lines[i], " "); word != want {
			t.Errorf("line %d: %q, want %q", i, lines[i], want)
		}
	}
	if code != command.ExitOK || strings.Contains(stdout, "secret") {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
	_, stdout, _ = clitest.Run(Config, "", "show", "--effective", name)
	for key, source := range map[string]string{"broker.id=7": "server.properties, as node.id", "log.retention.hours=24": "server.properties", "num.partitions=1": "default",
		"log.dirs=data": "Quire's single-node default"} {
		found := false
		for line := range strings.Lines(stdout) {
			if rest, ok := strings.CutPrefix(line, key+" "); ok {
				found = strings.TrimSpace(rest) == source
			}
		}
		if !found {
			t.Errorf("%s is not said to be from %q:\n%s", key, source, stdout)
		}
	}
}

func TestConfigMisuse(t *testing.T) {
	name := clitest.File(t, "server.properties", "")
	for _, args := range [][]string{nil, {"frob", name}, {"check"}, {"check", name, name}, {"check", "--effective", name}, {"show", "--frob"}} {
		code, stdout, stderr := clitest.Run(Config, "", args...)
		if code != command.ExitUsage || stdout != "" || !strings.Contains(stderr, " --help") {
			t.Errorf("%v: code %d, printed %q %q", args, code, stdout, stderr)
		}
	}
	if code, _, stderr := clitest.Run(Config, "", "check", name+"x"); code != command.ExitFailure || !strings.Contains(stderr, "no such file") {
		t.Errorf("a missing file: code %d, printed %q", code, stderr)
	}
}

func TestConfigLabels(t *testing.T) {
	const class = "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider"
	if _, out, _ := clitest.Run(Config, "", "show", clitest.File(t, "server.properties", "config.providers=env\n"+class)); !strings.Contains(out, class) || strings.Contains(out, "unknown") {
		t.Errorf("show printed %q", out)
	}
	if code, out, _ := clitest.Run(Config, "", "check", clitest.File(t, "server.properties", "authorizer.class.name=a.B")); code != command.ExitFailure || strings.Contains(out, "accepted") {
		t.Errorf("check: code %d, printed %q", code, out)
	}
}

func TestEffectiveTimeoutsAreThoseOfTheNode(t *testing.T) {
	for file, want := range map[string][3]string{
		"": {"700", "700", "5000"},
		"controller.quorum.fetch.timeout.ms=2100\ncontroller.quorum.request.timeout.ms=6000\n": {"2100", "2100", "15000"},
		"controller.quorum.election.timeout.ms=1\nsocket.connection.setup.timeout.ms=30\n":     {"700", "100", "30"},
	} {
		_, stdout, _ := clitest.Run(Config, "", "show", "--effective", clitest.File(t, "server.properties", file))
		for i, key := range []string{"controller.quorum.fetch", "controller.quorum.election", "socket.connection.setup"} {
			if line := "\n" + key + ".timeout.ms=" + want[i] + " "; !strings.Contains(stdout, line) {
				t.Errorf("for %q, the output lacks %q", file, line)
			}
		}
	}
}

func TestConfigCheckAdvice(t *testing.T) {
	for line, want := range map[string]string{
		"replica.lag.time.max.ms=30000":          ":1: warning: replica.lag.time.max.ms: writes wait 30s",
		"replica.lag.time.max.ms=3000":           "the configuration is valid\n",
		"confluent.schema.registry.url=http://a": "against its own schema registry",
	} {
		code, out, _ := clitest.Run(Config, "", "check", clitest.File(t, "server.properties", line))
		if code != command.ExitOK || !strings.Contains(out, want) {
			t.Errorf("%s: code %d, printed %q", line, code, out)
		}
	}
}
