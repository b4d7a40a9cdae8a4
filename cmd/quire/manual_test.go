//go:build unix

package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/tcpport"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// stepTimeout bounds one command of the manual, including its repetitions.
const stepTimeout = 3 * time.Minute

var wholePages = flag.Bool("whole-pages", false, "fail if a page of the manual needs a program that is missing")

// TestManual runs each tutorial and how-to guide in a shell and a directory of its own, on free ports.
// CONTRIBUTING.md describes the blocks and comments that it reads.
func TestManual(t *testing.T) {
	t.Parallel()
	program := builtProgram(t)
	pages := sourceFiles(t, ".md")
	for name, page := range pages {
		isGuide := slices.Contains([]string{"docs/tutorials", "docs/how-to"}, path.Dir(name)) || name == "README.md"
		if !isGuide || strings.Contains(page, "<!-- run by make test SUITE=packaging -->") {
			continue
		}
		t.Run(path.Base(name), func(t *testing.T) {
			t.Parallel()
			if regexp.MustCompile("(?m)^ +```").MatchString(page) {
				t.Error("an indented block would not be run")
			}
			if strings.Contains(page, "\n$ sudo ") {
				t.Fatal("a command that is run must not use sudo; cluster.md defines start_node, stop_node and kill_node")
			}
			if strings.Count(page, "```sh\n") != len(notRunBlock.FindAllString(page, -1)) {
				t.Error("each sh block needs the comment <!-- not run: REASON --> on the line before it")
			}
			if path.Dir(name) == "docs/how-to" {
				golden.LeaveToCI(t)
			}
			if steps := parseSteps(t, pages, name, page); len(steps) > 0 {
				sh := startShell(t, program)
				defer guardtest.WatchFiles(t, filepath.Join(sh.dir, "*.log"))()
				for _, step := range steps {
					sh.check(step)
				}
			}
		})
	}
}

// A step is a shell command and the output that the page shows for it.
type step struct {
	command, want string
	repeat        bool // until the output is right, as a person would who waits for something to happen
}

// failsComment ends a command that must exit with 1.
const failsComment = "# fails"

var (
	notRunBlock = regexp.MustCompile("<!-- not run: .+ -->\n```sh\n")
	// testedBlock matches the repeat comment, if there is one, and then the kind and body of a block or of a comment.
	testedBlock = regexp.MustCompile("(?s)(<!-- repeat -->\n)?(?:```|<!-- )" +
		"(console|hidden|properties|python|yaml|after|needs)(\\s.*?)(?:```|-->)")
	// stepStart matches a command with its continuation lines.
	stepStart = regexp.MustCompile(`(?m)^\$ ((?:.*[\\|]\n)*.*)\n`)
)

// parseSteps returns the steps in text, which is the page called name or a section of it.
func parseSteps(t *testing.T, pages map[string]string, name, text string) (steps []step) {
	for _, block := range testedBlock.FindAllStringSubmatch(text, -1) {
		switch kind, body := block[2], block[3]; kind {
		case "console", "hidden":
			outputs := stepStart.Split(body, -1)[1:]
			for i, command := range stepStart.FindAllStringSubmatch(body, -1) {
				s := step{command: command[1], want: outputs[i], repeat: block[1] != ""}
				if kind == "hidden" && strings.TrimSpace(s.want) == "" {
					s.want = "..."
				}
				steps = append(steps, adapt(s)...)
			}
		case "properties", "python", "yaml":
			if first := strings.Fields(body); first[0] == "#" {
				steps = append(steps, step{command: fmt.Sprintf("cat >%s <<'EOF'%sEOF", first[1], body)})
			}
		case "after":
			file, anchor, _ := strings.Cut(path.Join(path.Dir(name), strings.TrimSpace(body)), "#")
			sections := strings.SplitAfter(pages[file], "\n## ")
			i := slices.IndexFunc(sections, func(section string) bool { return anchors("# " + section)[0] == anchor })
			if i < 0 {
				t.Fatalf("there is no section%s", body)
			}
			steps = append(steps, parseSteps(t, pages, file, sections[i])...)
		case "needs":
			if err := exec.Command("sh", "-c", body).Run(); err != nil {
				t.Logf("the rest of the page is not run:%s: %v", body, err)
				if *wholePages {
					t.FailNow()
				}
				return steps
			}
		}
	}
	return steps
}

// stopServing stands in for Ctrl-C in the terminal of a node, if one runs.
var stopServing = step{command: `if [ -n "$serving" ]; then kill $serving && wait $serving && rm serve.out && serving=; fi`}

// adapt spells out the default ports of a command, so that they can be replaced. It also moves a node that the page
// leaves running in its own terminal to the background, after it has stopped the previous such node.
func adapt(s step) []step {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(s.command, prefix) }
	has := func(text string) bool { return strings.Contains(s.command, text) }
	switch {
	case hasPrefix("kill_node "): // some shells report the signal
		s.want = "..."
	case hasPrefix("for n in 1 2 3; do quire serve "): // QUIRE_PREVIOUS is replaced when a node restarts
		s.command = strings.NewReplacer("do quire", `do "${QUIRE_PREVIOUS:-quire}"`, "& done", "& echo $! >node-$n.pid; done").Replace(s.command)
	case hasPrefix("quire init ") && has("--nodes") && has("--secure"): // nine ports in a row
		s.command += " --port 19091 --admin-port 9644 --console-port 8085"
	case has("localhost:9094 --command-config node.properties"): // the third of those ports
		s.command = strings.Replace(s.command, ":9094", ":19093", 1)
	case hasPrefix("quire init ") && has("--nodes"):
		s.command += " --port 9092 --admin-port 9644 --console-port 8085"
	case hasPrefix("quire init ") && has("--add-node"):
		s.command += " --port 9101"
	case hasPrefix("quire init "):
		s.command += " --port 9092 --admin-port 9644"
	case hasPrefix("quire serve --join") && has("&"):
		s.command = strings.Replace(s.command, "serve", "serve --override admin.listener= --override console.listener=", 1)
	case has(failsComment):
	case s.command == "quire serve" || (hasPrefix("quire serve --override ") && !has("&")):
		s.command += " --override listeners=PLAINTEXT://127.0.0.1:9092"
		fallthrough
	case hasPrefix("quire serve") && !strings.Contains(s.command, "&"):
		console := ""
		if has("schema.registry.listener") || has("secure/") { // these pages call the console's API
			console = "127.0.0.1:8085"
		}
		s.command += " --override admin.listener=127.0.0.1:9644 --override console.listener=" + console + " >serve.out 2>>serve.log"
		return []step{
			stopServing,
			{command: s.command + " & serving=$!"},
			{command: "cat serve.out", want: s.want, repeat: true},
		}
	}
	return []step{s}
}

// A shell runs the steps of one page, so that its variables and background jobs last from step to step.
type shell struct {
	t      *testing.T
	dir    string
	ports  *strings.Replacer
	input  io.Writer
	output *os.File
	lines  *bufio.Reader
	id     string // what <ID> last matched in an output
}

func startShell(t *testing.T, program string) *shell {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	output, writeEnd, err := os.Pipe()
	must(err)
	defer writeEnd.Close()
	cmd := exec.Command("sh")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir, "KAFKA_OPTS=", "PATH="+dir+"/bin:"+os.Getenv("PATH"))
	ports := freePorts(t)
	// The variable stands in for the default address, whose port is replaced too.
	cmd.Env = append(cmd.Env, ports.Replace("QUIRE_BOOTSTRAP_SERVER=localhost:9092"), "QUIRE_PROFILE=", "QUIRE_PROFILE_DIR="+dir+"/.config/quire/profiles")
	docs, err := filepath.Abs("../../docs")
	must(err)
	cmd.Env = append(cmd.Env, "DOCS="+docs) // for hidden commands that copy a file of the manual
	tests, err := os.Executable()
	must(err)
	cmd.Env = append(cmd.Env, "TEST_BINARY="+tests) // see faultyDiskCommand
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	// Every descendant inherits the extra file, so the pipe ends only when all of them have exited.
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = writeEnd, writeEnd, []*os.File{writeEnd}
	input, err := cmd.StdinPipe()
	must(err)
	must(cmd.Start())
	t.Cleanup(func() {
		defer output.Close()
		must(syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL))
		cmd.Wait() // reports the signal
		must(output.SetDeadline(time.Now().Add(stepTimeout)))
		_, err := io.Copy(io.Discard, output)
		must(err)
		if t.Failed() {
			logs, _ := exec.Command("sh", "-c", `tail -n 30 "$0"/*.log`, dir).CombinedOutput() // there may be none
			t.Logf("%s", logs)
		}
	})
	sh := &shell{t: t, dir: dir, ports: ports, input: input, output: output, lines: bufio.NewReader(output)}
	// The trap ends the nodes if the test process dies, which closes the shell's input.
	sh.check(step{command: fmt.Sprintf("trap 'kill -KILL -$$' EXIT; '%s' link bin && ln -sf '%[1]s' bin/quire", program), want: "..."})
	return sh
}

// faultCommands has the commands with which pages cause faults, and the guards that each explains.
var faultCommands = map[string][]guard.Guard{
	"kill_node ":                guardtest.Kill,
	"cluster elect":             guardtest.UncleanElection,
	"rm -r cluster/node-":       guardtest.LostWrites,
	" of=cluster/node-":         guardtest.DamagedFiles,
	faultyDiskCommand:           guardtest.FullDisk,
	"quire cluster recover ":    {guard.SecondQuorum, guard.SelfStop},
	"cluster rebalance":         guardtest.Reassignment,
	"cluster decommission":      guardtest.Reassignment,
	"topic set-replication":     guardtest.Reassignment,
	"kafka-reassign-partitions": guardtest.Reassignment,
	" seek=12 count=4 ":         {guard.LogDiverged}, // the leader epoch of a batch
	"max.connections":           {guard.ConnectionLimit},
}

func expectFaults(t *testing.T, command string) {
	for text, guards := range faultCommands {
		if strings.Contains(command, text) {
			guardtest.Expect(t, guards...)
		}
	}
}

// progressReport is what a command prints now and then while it waits. Whether it does so depends on the machine's speed.
var progressReport = regexp.MustCompile(`(?m)^Waiting: .*\n(.* See quire cluster status\n)*`)

func TestAStepMayReportProgress(t *testing.T) {
	const silent = "Broker 1 (localhost:9092) does not answer. See quire cluster status\n"
	const result = "The cluster survives 1 failure.\n" + silent
	out := "Waiting: 1 of 3 brokers are up\nWaiting: 2 of 3 brokers are up\n" + silent + result
	if got := progressReport.ReplaceAllString(out, ""); got != result {
		t.Errorf("the page is compared with %q, want %q", got, result)
	}
}

// check runs a step. It must succeed and print what the page shows, in which "..." matches anything.
// <ID> matches one word, which takes its place in later commands.
func (sh *shell) check(s step) {
	expectFaults(sh.t, s.command)
	command, want := strings.ReplaceAll(sh.ports.Replace(s.command), "<ID>", sh.id), sh.ports.Replace(s.want)
	oneLine := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	pattern := regexp.MustCompile(` ?(\\\.){3} ?`).ReplaceAllString(regexp.QuoteMeta(oneLine(want)), ".*")
	output := regexp.MustCompile("^" + strings.Replace(pattern, "<ID>", `(\S+)`, 1) + "$")
	wantStatus := "0"
	if strings.HasSuffix(command, failsComment) {
		wantStatus = "1"
	}
	deadline := time.Now().Add(stepTimeout)
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		out, status := sh.run(command)
		result := oneLine(progressReport.ReplaceAllString(out, ""))
		if match := output.FindStringSubmatch(result); status == wantStatus && match != nil {
			if len(match) > 1 {
				sh.id = match[1]
			}
			return
		}
		if !s.repeat || time.Now().After(deadline) {
			sh.t.Fatalf("$ %s\nexited with %s and printed\n%s\nwant\n%s", command, status, out, want)
		}
		time.Sleep(pause)
	}
}

// run returns a command's output, with its standard error, and its exit status.
func (sh *shell) run(command string) (out, status string) {
	const marker = "end of step, status "
	err := sh.output.SetDeadline(time.Now().Add(stepTimeout))
	if err == nil {
		_, err = fmt.Fprintf(sh.input, "{ %s\n} </dev/null; echo \"%s$?\"\n", command, marker)
	}
	for err == nil {
		var line string
		line, err = sh.lines.ReadString('\n')
		line, status, done := strings.Cut(line, marker)
		if out += line; done {
			return out, strings.TrimSpace(status)
		}
	}
	sh.t.Fatalf("$ %s\n%s\n%v", command, out, err)
	return "", ""
}

var (
	firstPortBlock  = rand.IntN(800)
	portBlocksTried atomic.Int32
)

// freePorts moves the manual's ports to free ones. It replaces all but a port's last digit, which is often a node id.
// The ports are from 10000 to 17999: below those of outgoing connections. No two pages share one.
func freePorts(t *testing.T) *strings.Replacer {
	isTaken := func(prefix string) bool {
		for digit := range 10 {
			l, err := tcpport.Listen("tcp", fmt.Sprint("127.0.0.1:", prefix, digit))
			if err != nil {
				return true
			}
			l.Close()
		}
		return false
	}
	next := func() string {
		for range 100 {
			if prefix := strconv.Itoa(1000 + (firstPortBlock+int(portBlocksTried.Add(1)))%800); !isTaken(prefix) {
				return prefix
			}
		}
		t.Fatal("there are no ten free ports in a row")
		return ""
	}
	pairs := []string{"1909", next()}
	for _, prefix := range []string{"909", "910", "964", "808"} {
		free := next()
		pairs = append(pairs, ":"+prefix, ":"+free, "port "+prefix, "port "+free)
	}
	return strings.NewReplacer(pairs...)
}
