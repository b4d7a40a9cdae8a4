package serve

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

// playSystemd returns a function that waits for the next notification.
func playSystemd(t *testing.T) (next func() string) {
	name := "@quire-test-" + kmeta.RandomUUID().String()
	socket, err := net.ListenPacket("unixgram", name)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := socket.Close(); err != nil {
			t.Error(err)
		}
	})
	t.Setenv("NOTIFY_SOCKET", name)
	return func() string {
		if err := socket.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		message := make([]byte, 1024)
		n, _, err := socket.ReadFrom(message)
		if err != nil {
			t.Error(err)
		}
		return string(message[:n])
	}
}

func TestSystemdHearsOfTheStart(t *testing.T) {
	const broker = "node.id=1 process.roles=broker controller.listener.names=CONTROLLER "
	for name, q := range map[string]struct {
		settings  string
		formatted bool
		want      string
	}{
		"single node":        {"", false, "Serving"},
		"without a quorum":   {broker + "controller.quorum.voters=2@SILENT", true, "Joining the cluster"},
		"empty, and joining": {broker + "controller.quorum.bootstrap.servers=SILENT", false, "Joining the cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			next, dir := playSystemd(t), t.TempDir()
			if q.formatted {
				if err := node.Format(vfs.OS(), dir, "cluster", 1); err != nil {
					t.Fatal(err)
				}
			}
			settings := strings.ReplaceAll(q.settings, "SILENT", closingListener(t))
			var args []string
			for _, s := range strings.Fields(settings + " listeners=PLAINTEXT://127.0.0.1:0 admin.listener= console.listener=") {
				args = append(args, "--override", s)
			}
			signals, code := make(chan os.Signal, 1), make(chan int)
			var out clitest.LockedBuffer
			env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return signals }}
			go func() { code <- Run(env, append(args, "--override", "log.dirs="+dir)) }()
			got := next()
			signals <- syscall.SIGTERM
			if c := <-code; c != 0 || got != "READY=1\nSTATUS="+q.want {
				t.Errorf("exit code %d after the notification %q:\n%s", c, got, out.String())
			}
		})
	}
}

// closingListener returns an address at which no node ever answers.
func closingListener(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { must.Succeed(t, l.Close()) })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			if conn.Close() != nil {
				return
			}
		}
	}()
	return l.Addr().String()
}

func TestOnlySystemdGetsTheExitCodeOfABadConfiguration(t *testing.T) {
	taken := "--override log.dirs=" + t.TempDir() + " --override admin.listener= --override listeners=PLAINTEXT://" + closingListener(t)
	for args, want := range map[string][2]int{ // without and with systemd
		"--override num.partitions=0":         {1, exitConfig},
		filepath.Join(t.TempDir(), "missing"): {1, exitConfig},
		"--nonsense":                          {2, exitConfig},
		"--help":                              {0, 0},
		taken:                                 {1, 1},
	} {
		for i, socket := range []string{"", "@quire-test-unused"} {
			t.Setenv("NOTIFY_SOCKET", socket)
			var out clitest.LockedBuffer
			if code := Run(command.Env{Stdout: &out, Stderr: &out}, strings.Fields(args)); code != want[i] {
				t.Errorf("%s with NOTIFY_SOCKET=%s: exit code %d, want %d:\n%s", args, socket, code, want[i], out.String())
			}
		}
	}
}

func TestOnlyTheJournalGetsPriorities(t *testing.T) {
	var stderr syscall.Stat_t
	if err := syscall.Fstat(syscall.Stderr, &stderr); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", lineBytesMax)
	for stream, want := range map[string]string{
		fmt.Sprintf("%d:%d", stderr.Dev, stderr.Ino): "<6>level=INFO msg=a\n<4>level=WARN msg=\"b\\n<0>\" k=v\n<3>level=ERROR msg=c\n" +
			"<3>d\n<3><0>e\n<3><1>f\n<3>LONG\n<3><2>g\n",
		fmt.Sprintf("%d:%d", stderr.Dev, stderr.Ino+1): "level=INFO msg=a\nlevel=WARN msg=\"b\\n<0>\" k=v\nlevel=ERROR msg=c\n" +
			"d\n<0>e\x00<1>f\nLONG<2>g\n",
	} {
		t.Setenv("JOURNAL_STREAM", stream)
		var out clitest.LockedBuffer
		env, log := nodeOutput(command.Env{Stderr: &out})
		log.Debug("left out")
		log.Info("a")
		log.With("k", "v").Warn("b\n<0>")
		log.Error("c")
		fmt.Fprint(env.Stderr, "d\n<0>e\x00<1>f\n"+long+"<2>g\n")
		got := regexp.MustCompile(`time=\S+ `).ReplaceAllString(strings.ReplaceAll(out.String(), long, "LONG"), "")
		if got != want {
			t.Errorf("JOURNAL_STREAM=%s: got %q, want %q", stream, got, want)
		}
	}
}
