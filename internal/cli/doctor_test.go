package cli_test

import (
	"bytes"
	"net"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// The doctor asks a running node as its clients would.
func TestDoctorOfNode(t *testing.T) {
	address := quiretest.Start(t).Addr()
	tool(t, address, "", "kafka-topics", "--create", "--topic", "large", "--config", "max.message.bytes=5000000")
	said := mustQuire(t, "doctor", "--bootstrap-server", address)
	for _, want := range []string{"broker 1 advertises the address " + address + ", which answers from here", "1 partition of 1 topic, each with a leader", "topic large accepts messages of 5000000 bytes, more than followers fetch at once"} {
		if !strings.Contains(said, want) {
			t.Errorf("not said: %s\n%s", want, said)
		}
	}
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
	expect(t, 0, "no problem", "doctor", clitest.File(t, "file", base+x+","+y))
	expect(t, 1, y+" is missing from log.dirs", "doctor", clitest.File(t, "file", base+x))
	expect(t, 1, y+" has no metadata log", "doctor", clitest.File(t, "file", base+y))
	expect(t, 1, "of admin.listener is in use", "doctor", clitest.File(t, "file", base+x+","+y+"\nadmin.listener="+taken.Addr().String()))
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
