package cli

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/cli/dev"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestVersion(t *testing.T) {
	var out bytes.Buffer
	env := command.Env{Stdout: &out, Stderr: &out}
	code := Run(env, []string{"version"})
	if code != 0 || !strings.HasPrefix(out.String(), "quire ") || !strings.HasSuffix(out.String(), ", Kafka 4.4.0\n") {
		t.Errorf("code %d, printed %q", code, out.String())
	}
	out.Reset()
	var v map[string]any
	code = Run(env, []string{"version", "--json"})
	if code != 0 || json.Unmarshal(out.Bytes(), &v) != nil || v["kafka"] != "4.4.0" || v["version"] == "" {
		t.Errorf("code %d, printed %q", code, out.String())
	}
}

// A command's help is found from either side, and link's exit code says whether it was asked for.
// A command of quire's own that could not say its answer has not done its work; where nobody listens any more that is no news.
func TestOutputThatTakesNothing(t *testing.T) {
	dir := t.TempDir()
	properties := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(properties, []byte("log.dirs="+dir+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args string
		err  error
		code int
		says string
	}{
		{"help", syscall.ENOSPC, command.ExitFailure, "quire help: the output is not complete: no space left on device\n"},
		{"config show " + properties, syscall.ENOSPC, command.ExitFailure, "the output is not complete"},
		{"completion bash", syscall.EIO, command.ExitFailure, "the output is not complete"},
		{"help", syscall.EPIPE, command.ExitOK, ""},
		{"kafka-topics --version", syscall.ENOSPC, command.ExitOK, ""}, // as Kafka's
	} {
		var stderr bytes.Buffer
		code := Main(append([]string{"quire"}, strings.Fields(c.args)...), strings.NewReader(""), refusing{c.err}, &stderr)
		if code != c.code || !strings.Contains(stderr.String(), c.says) || c.says == "" && stderr.Len() > 0 {
			t.Errorf("%s, %v: code %d, %q", c.args, c.err, code, stderr.String())
		}
	}
}

type refusing struct{ err error }

func (r refusing) Write([]byte) (int, error) { return 0, r.err }

func TestHelpOfCommands(t *testing.T) {
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"help", "\nRun a node:\n  dev  ", command.ExitOK},
		{"help help", "quire help [command]", command.ExitOK},
		{"help nothing", "\nRun a node:\n  dev  ", command.ExitOK},
		{"help serve", "Usage:\n  quire serve", command.ExitOK},
		{"help group lag", "Usage:\n  quire group lag", command.ExitOK},
		{"help kafka-topics.sh", "--bootstrap-server", 1},
		{"help link", "Usage:\n  quire link DIR", command.ExitOK},
		{"link --help", "Usage:\n  quire link DIR", command.ExitOK},
		{"status", "Did you mean quire cluster status?", command.ExitUsage},
		{"topic consume orders", "did you mean quire consume?", command.ExitUsage},
		{"group seek", "did you mean quire group reset?", command.ExitUsage},
		{"cluster health", "did you mean quire cluster status?", command.ExitUsage},
		{"link", "quire link: expected one directory", command.ExitUsage},
	} {
		var out bytes.Buffer
		if code := Main(append([]string{"quire"}, strings.Fields(c.args)...), strings.NewReader(""), &out, &out); code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: code %d, printed\n%s", c.args, code, out.String())
		}
	}
}

func TestCompletions(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"veri", "verify"},
		{"config ", "check show"},
		{"completion z", "zsh"},
		{"verify --h", "--help"},
		{"config check --eff", "--effective"},
		{"kafka-groups --con", "--consumer"},
		{"group ", "list describe reset delete lag events redrive config"},
		{"topic cr", "create"},
		{"topic create --ret", "--retention"},
		{"topic create ", ""},
		{"consume orders --fo", "--follow --format"},
		{"produce orders ", ""},
		{"consume --from ", "start end"},
		{"consume orders --format ms", "msgpack"},
		{"consume orders --show key,va", "key,value"},
		{"produce orders --compression=z", "--compression=zstd"},
		{"produce orders -z g", "gzip"},
		{"topic config orders segment.ms=1h cleanup.p", "cleanup.policy"},
		{"topic config --json orders --reset cleanup.p", "cleanup.policy"},
		{"topic config orders cleanup.policy=", "cleanup.policy=delete cleanup.policy=compact"},
		{"cluster config balancer.auto.enable=t", "balancer.auto.enable=true"},
		{"cluster config min.insync.r", "min.insync.replicas"},
		{"erase status --to", "--topic"},
		{"serve --ov", "--override"},
		{"explain --wa", "--wait"},
		{"help prod", "produce"},
		{"group reset --to-d", "--to-datetime"},
		{"group lag --adm", "--admin-url"},
		{"classic im", "import"},
		{"classic import --bootstrap-s", "--bootstrap-server"},
		{"kafka-topics --describ", "--describe"},
		{"kafka-topics.sh --describ", "--describe"},
		{"kafka-storage ", "info format version-mapping feature-dependencies random-uuid"},
		{"kafka-storage format --sta", "--standalone"},
		{"kafka-storage format x", ""},
		{"kafka-metadata-quorum --bootstrap-server ", ""},
		{"kafka-metadata-quorum --bootstrap-server localhost:9092 desc", "describe"},
		{"kafka-metadata-quorum --bootstrap-server localhost:9092 describe --repl", "--replication"},
		{"kafka-transactions list --dur", "--duration-filter"},
		{"frob ", ""},
		{"completion --", "--help"},
	} {
		words, _, err := completions(strings.Split(c.line, " "))
		if got := strings.Join(words, " "); err != nil || got != c.want {
			t.Errorf("%q: %q, want %q (%v)", c.line, got, c.want, err)
		}
	}
	for _, c := range kafkatools.Tools(nil) {
		if len(toolOptions(c, "")) == 0 {
			t.Errorf("%s: no options found", c.Name)
		}
	}
	var out bytes.Buffer
	if code := Run(command.Env{Stdout: &out, Stderr: &out}, []string{"completion", "tcsh"}); code != command.ExitUsage {
		t.Errorf("an unknown shell: code %d", code)
	}
}

func TestCompletionOffersFilesOnlyWhereTheyFit(t *testing.T) {
	for line, want := range map[string]bool{
		"serve ": true, "config check ": true, "verify a ": true, "group reset g --from-file ": true, "topic list --command-config ": true,
		"classic dump ": true, "kafka-dump-log --files ": true,
		"consume t --format x": false, "consume t --count ": false, "topic create ": false, "serve a ": false, "topic ": false,
	} {
		if _, files, err := completions(strings.Split(line, " ")); err != nil || files != want {
			t.Errorf("%q: files are offered: %v (%v)", line, files, err)
		}
	}
}

func TestEveryCommandIsDeclared(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		for _, sub := range c.Commands() {
			check(sub)
		}
		if !c.HasParent() || c.Hidden || c.DisableFlagParsing {
			return
		}
		path := c.CommandPath()
		if c.Short == "" || c.Args == nil {
			t.Errorf("%s lacks Short or Args", path)
		}
		if c.Flags().Lookup("yes") != nil && c.Flags().Lookup("dry-run") == nil {
			t.Errorf("%s has --yes, but no --dry-run", path)
		}
		words := strings.Fields(path)[1:]
		code, help, _ := clitest.Run(Run, "", append(words, "--help")...)
		if code != command.ExitOK || !strings.Contains(help, "Usage:\n  "+path) {
			t.Errorf("%s --help: code %d, printed\n%s", path, code, help)
		}
		code, _, complaint := clitest.Run(Run, "", append(words, "--frob")...)
		if code != command.ExitUsage || strings.Count(complaint, "\n") != 2 || !strings.HasSuffix(complaint, "See "+path+" --help.\n") {
			t.Errorf("%s --frob: code %d, printed\n%s", path, code, complaint)
		}
	}
	check(Root(command.Env{}))
}

var quireDev = clitest.Func(dev.Command)

// A dev node serves until it is asked to end, and leaves nothing behind.
func TestDev(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var stdout, stderr clitest.LockedBuffer
	signals := make(chan os.Signal, 1)
	ended := make(chan int, 1)
	env := command.Env{Stdout: &started{&stdout, func() { signals <- syscall.SIGINT }}, Stderr: &stderr, Interrupted: func() <-chan os.Signal { return signals }}
	go func() { ended <- quireDev(env, []string{"--port", "0"}) }()
	if code := <-ended; code != 0 {
		t.Fatalf("code %d\n%s%s", code, stdout.String(), stderr.String())
	}
	if !regexp.MustCompile(`^A node serves Kafka clients at 127\.0\.0\.1:\d+\.`).MatchString(stdout.String()) || stderr.String() != "" ||
		!regexp.MustCompile(`export QUIRE_BOOTSTRAP_SERVER=127\.0\.0\.1:\d+\n  quire topic create`).MatchString(stdout.String()) {
		t.Errorf("it printed\n%s%s", stdout.String(), stderr.String())
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("it left %v (%v)", left, err)
	}
	// At a second signal it ends at once, and what it began to write goes, too.
	for range 20 {
		signals := make(chan os.Signal, 2)
		env.Stdout = &started{&stdout, func() { signals <- syscall.SIGINT; signals <- syscall.SIGINT }}
		env.Interrupted = func() <-chan os.Signal { return signals }
		quireDev(env, []string{"--port", "0"})
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Fatalf("at a second signal it left %v (%v)", left, err)
		}
	}
	for _, args := range [][]string{{"--brokers", "0"}, {"--brokers", "10"}, {"--brokers", "3", "--port", "65534"}, {"file"}, {"--port", "high"}} {
		var out bytes.Buffer
		code := quireDev(command.Env{Stdout: &out, Stderr: &out}, args)
		if code != command.ExitUsage || !strings.Contains(out.String(), "\nSee quire dev --help.\n") {
			t.Errorf("%v: code %d\n%s", args, code, out.String())
		}
	}
}

func TestDevCluster(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	var out clitest.LockedBuffer
	signals := make(chan os.Signal, 1)
	examples := func() {
		_, address, _ := strings.Cut(regexp.MustCompile(`export QUIRE_BOOTSTRAP_SERVER=.*`).FindString(out.String()), "=")
		for _, line := range append(regexp.MustCompile(`quire .*`).FindAllString(out.String(), -1), "quire explain leader orders") {
			if code := Main(strings.Fields(line+" --bootstrap-server "+address), strings.NewReader("hello\n"), &out, &out); code != 0 {
				t.Errorf("%s: code %d", line, code)
			}
		}
		signals <- syscall.SIGINT
	}
	env := command.Env{Stdout: &started{&out, examples}, Stderr: &out, Interrupted: func() <-chan os.Signal { return signals }}
	code := quireDev(env, []string{"--brokers", "3", "--port", "0"})
	if code != 0 || strings.Count(out.String(), ": in sync") != 9 || !strings.Contains(out.String(), "\nhello\n") {
		t.Errorf("code %d\n%s", code, out.String())
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("it left %v (%v)", left, err)
	}
}

// started calls then after the first write.
type started struct {
	*clitest.LockedBuffer
	then func()
}

func (s *started) Write(p []byte) (int, error) {
	n, err := s.LockedBuffer.Write(p)
	if s.then != nil {
		s.then()
		s.then = nil
	}
	return n, err
}

// The scripts are what the shells take, as far as these are here; bash is asked to complete with one.
func TestCompletionScripts(t *testing.T) {
	for _, shell := range []string{"bash", "zsh", "fish"} {
		t.Run(shell, func(t *testing.T) {
			path, err := exec.LookPath(shell)
			if err != nil {
				t.Skipf("there is no %s", shell)
			}
			file := filepath.Join(t.TempDir(), "quire")
			if err := os.WriteFile(file, []byte(completionScript(shell)), 0o644); err != nil {
				t.Fatal(err)
			}
			if out, err := exec.Command(path, "-n", file).CombinedOutput(); err != nil || len(out) > 0 {
				t.Fatalf("%v\n%s", err, out)
			}
			if shell != "bash" {
				return
			}
			for _, c := range []struct{ line, asked string }{
				{"quire kafka-topics --des", "quire completion words --files -- kafka-topics --des"},
				{
					"quire consume --bootstrap-server localhost : 9092 ''",
					"quire completion words --files -- consume --bootstrap-server localhost:9092 ",
				},
				{"/opt/quire kafka-topics ''", "/opt/quire completion words --files -- kafka-topics "},
				{"/opt/kafka-topics.sh --des", "quire completion words --files -- kafka-topics.sh --des"},
			} {
				// A function stands for the program: it says what it was asked, and knows one word.
				script := `source "$0"
quire() { echo "quire $*" >&3; echo key,value; }
/opt/quire() { echo "/opt/quire $*" >&3; echo key,value; }
COMP_WORDS=(` + c.line + `) COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
_quire "${COMP_WORDS[0]}" "${COMP_WORDS[COMP_CWORD]}" 3>&1
echo "${COMPREPLY[*]}"`
				out, err := exec.Command(path, "-c", script, file).CombinedOutput()
				if want := c.asked + "\nkey,value\n"; err != nil || string(out) != want {
					t.Errorf("%s: %v\n%s, want\n%s", c.line, err, out, want)
				}
			}
		})
	}
}
