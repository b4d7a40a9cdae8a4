package cli_test

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/quiretest"
)

// The doctor asks a running node as its clients would.
func TestDoctorOfNode(t *testing.T) {
	address := quiretest.Start(t).Addr()
	tool(t, address, "", "kafka-topics", "--create", "--topic", "large", "--config", "max.message.bytes=5000000")
	said := own(t, "doctor", "--bootstrap-server", address)
	for _, want := range []string{"broker 1 advertises the address " + address + ", which answers from here", "1 partition of 1 topic, each with a leader", "topic large accepts messages of 5000000 bytes, more than followers fetch at once"} {
		if !strings.Contains(said, want) {
			t.Errorf("not said: %s\n%s", want, said)
		}
	}
}

// own runs one of quire's own commands and returns what it printed on standard output.
func own(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	if code := cli.Main(append([]string{"quire"}, args...), strings.NewReader(""), &stdout, &stderr); code != 0 {
		t.Fatalf("%s: code %d\n%s%s", strings.Join(args, " "), code, stdout.String(), stderr.String())
	}
	return stdout.String()
}

func TestDoctorOfChangedFile(t *testing.T) {
	x, y := t.TempDir(), t.TempDir()
	t.Run("first start", func(t *testing.T) {
		address := quiretest.Start(t, quiretest.OnDisk(x), quiretest.With("log.dirs", x+","+y)).Addr()
		tool(t, address, "", "kafka-topics", "--create", "--topic", "t", "--partitions", "4")
		tool(t, address, "", "kafka-get-offsets", "--topic", "t")
	})
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	const base = "listeners=PLAINTEXT://127.0.0.1:0\nlog.dirs="
	expect(t, 0, "no problem", "doctor", saved(t, base+x+","+y))
	expect(t, 1, y+" is missing from log.dirs", "doctor", saved(t, base+x))
	expect(t, 1, y+" has no metadata log", "doctor", saved(t, base+y))
	expect(t, 1, "of admin.listener is in use", "doctor", saved(t, base+x+","+y+"\nadmin.listener="+taken.Addr().String()))
}

func TestDoctorCountsFencedBrokers(t *testing.T) {
	c := quiretest.StartCluster(t, 3)
	c.Stop(3)
	var out bytes.Buffer
	cli.Main([]string{"quire", "doctor", "--bootstrap-server", c.Addr(1)}, strings.NewReader(""), &out, &out)
	if said := out.String(); !strings.Contains(said, "broker 3") || strings.Contains(said, "cannot be created") {
		t.Error(said)
	}
}
