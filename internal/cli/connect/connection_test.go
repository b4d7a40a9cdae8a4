package connect

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/clitest"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func connection(t *testing.T, args ...string) *Connection {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	c := Flags(flags)
	must.Succeed(t, flags.Parse(args))
	return c
}

func TestConnectionOrder(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("QUIRE_PROFILE_DIR", dir)
	t.Setenv(ProfileVariable, "")
	for name, text := range map[string]string{
		"prod.properties": "bootstrap.servers=p1:1,p2:1\r\nsecret=prod\r\n", "test.properties": "bootstrap.servers=t:1\nsecret=test",
		"file": "bootstrap.servers=f:1\nsecret=file", "login": "secret=login",
	} {
		must.Succeed(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	for _, c := range []struct{ current, variable, args, want string }{
		{"", "", "", "localhost:9092 "},
		{"prod", "", "", "p1:1,p2:1 prod"},
		{"prod", "v:1", "", "v:1 "},
		{"prod", "p2:1", "", "p2:1 prod"},
		{"prod", "v:1", "--bootstrap-server b:1", "b:1 "},
		{"prod", "", "--bootstrap-server p1:1,b:1", "p1:1,b:1 "},
		{"prod", "v:1", "--profile test", "t:1 test"},
		{"prod", "v:1", "--command-config file", "f:1 file"},
		{"prod", "", "--command-config login", "p1:1,p2:1 login"},
		{"gone", "", "--bootstrap-server b:1", "b:1 "},
		{"", "", "--profile prod --bootstrap-server b:1", "profile prod is for p1:1,p2:1, and its credentials are not sent to b:1: leave out --profile or --bootstrap-server"},
		{"", "", "--profile prdo", `no such profile "prdo"; did you mean prod? (quire profile list shows them)`},
		{"prod", "", "--bootstrap-server=", "--bootstrap-server is empty"},
		{"", "kafka", "", `"kafka" (from QUIRE_BOOTSTRAP_SERVER) is not an address: write HOST:PORT, such as localhost:9092`},
	} {
		must.Succeed(t, os.WriteFile("current", []byte(c.current+"\n"), 0o600))
		t.Setenv(ServerVariable, c.variable)
		props, err := connection(t, strings.Fields(c.args)...).Properties()
		got := props[bootstrapKey] + " " + props["secret"]
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestConnectionSaysWhatItTried(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	closed := must.Get(net.ResolveTCPAddr("tcp", must.ReservePort(t)))
	broker := func(port int) string {
		return clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
			meta := resp.(*kmsg.MetadataResponse)
			if b.FillMetadata(meta, "t"); port > 0 {
				meta.Brokers[0].Port = int32(port)
			}
			return port >= 0
		}, 3).Address
	}
	good, misadvertised, rude := broker(0), broker(closed.Port), broker(-1)
	for servers, want := range map[string]string{
		closed.String() + "," + good: "",
		closed.String():              "cannot connect to " + closed.String() + " (from QUIRE_BOOTSTRAP_SERVER): connection refused\nCheck that",
		misadvertised:                "its brokers advertise " + closed.String(),
		rude:                         "--command-config",
	} {
		t.Setenv(ServerVariable, servers)
		a, err := connection(t).Admin(t.Context())
		if err == nil {
			a.Close()
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", servers, err, want)
		}
	}
}

func TestABadPropertyIsNotAMissingNode(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	file := filepath.Join(t.TempDir(), "client.properties")
	wrong := map[string]string{"security.protocol": "SASL-SSL", "request.timeout.ms": "abc", "default.api.timeout.ms": "1s"}
	for name, value := range wrong {
		must.Succeed(t, os.WriteFile(file, []byte(name+"="+value+"\n"), 0o600))
		_, err := connection(t, "--command-config", file).Admin(t.Context())
		if err == nil || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "cannot connect") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// Without a named cluster, a query goes to the default admin listener, and to the default broker if that is not there.
func TestConnectionNeedsOnlyOneBootstrapServer(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	servers := []string{clitest.StartFakeBroker(t, func(b *clitest.FakeBroker, _ kmsg.Request, resp kmsg.Response) bool {
		b.FillMetadata(resp.(*kmsg.MetadataResponse), "t")
		return true
	}, 3).Address}
	for range 12 {
		servers = append(servers, must.ReservePort(t))
	}
	t.Setenv(ServerVariable, strings.Join(servers, ","))
	for range 5 {
		a, err := connection(t).Admin(t.Context())
		must.Succeed(t, err)
		a.Close()
	}
}

func TestAdminTargetDefaults(t *testing.T) {
	node := quiretest.Start(t)
	get := func(admin string, args ...string) string {
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		target := Flags(flags).AdminTarget()
		target.conn.defaultAdmin, target.conn.defaultServer = admin, node.Addr()
		must.Succeed(t, flags.Parse(args))
		body, _, err := target.Get(t.Context(), "/groups/events", nil)
		must.Succeed(t, err)
		return strings.TrimSpace(string(body))
	}
	admin := clitest.FakeAdminHTTP(t, map[string]string{"/groups/events?": "by HTTP"})
	gone := "http://" + must.ReservePort(t)
	got := []string{get(admin), get(gone), get(admin, "--bootstrap-server", node.Addr())}
	t.Setenv(ServerVariable, node.Addr())
	got = append(got, get(admin), get(gone, "--admin-url", admin))
	if want := []string{"by HTTP", "[]", "[]", "[]", "by HTTP"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
