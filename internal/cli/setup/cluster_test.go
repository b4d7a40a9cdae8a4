package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

// The guide to a secured cluster starts the nodes.
func TestInitCluster(t *testing.T) {
	dir := filepath.Join(t.TempDir(), `é \ 日本`)
	expect := func(line string, code int, want string) {
		t.Helper()
		got, stdout, stderr := clitest.Run(clitest.Func(Init), "", append(strings.Fields(line), "--secure", dir)...)
		if got != code || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("%s: code %d, want %d and %q:\n%s%s", line, got, code, want, stdout, stderr)
		}
	}
	expect("--nodes 2", 2, "expected 3 to 9 nodes")
	expect("--nodes 3 --hosts a,b,c", 2, "exclude each other")
	expect("--hosts a,b,c:1", 2, `--hosts "c:1"`)
	expect("--hosts a,b,localhost", 2, "cannot reach each other")
	expect("--nodes 3 --admin-port 9096", 2, "used twice")
	expect("--nodes 3 --port 65530", 2, "out of range")
	expect("--add-node d", 1, "no such file")
	expect("--hosts a,b,b", 0, "on b, after copying node-3")
	expect("--nodes 3", 1, "is not empty")
	expect("--add-node localhost", 1, "cannot reach each other")
	expect("--add-node b --port 9093", 1, "used twice")

	for _, name := range []string{"ca.pem", "ca-key.pem", "client.properties", "node-2/server.properties"} { // as an editor on Windows saves them
		text, err := os.ReadFile(filepath.Join(dir, name))
		must.Succeed(t, err)
		must.Succeed(t, os.WriteFile(filepath.Join(dir, name), []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600))
	}
	expect("--add-node b", 0, "Wrote node 4")
	fourth := filepath.Join(dir, "node-4", "server.properties") // becomes a broker only
	text, err := os.ReadFile(fourth)
	must.Succeed(t, err)
	must.Succeed(t, os.WriteFile(fourth, []byte(strings.NewReplacer("broker,controller", "broker", "CONTROLLER://b:9099,", "", "CONTROLLER://:9099,", "").Replace(string(text))), 0o600))
	expect("--add-node d", 0, "Wrote node 5")
	for name, want := range map[string]string{"node-1": "CLIENTS://a:9092", "node-3": "CLIENTS://b:9095", "node-4": "CLIENTS://b:9098", "node-5": "CLIENTS://d:9092"} {
		file, err := serverconfig.Read(filepath.Join(dir, name, "server.properties"))
		must.Succeed(t, err)
		if r := file.Validate(); len(r.Errors)+len(r.Warnings) > 0 || !strings.HasPrefix(file.Values["advertised.listeners"], want) {
			t.Errorf("%s: %v %v, advertised.listeners=%s", name, r.Errors, r.Warnings, file.Values["advertised.listeners"])
		}
		if info, err := os.Stat(filepath.Join(dir, name, "server.pem")); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the key of %s is not private: %v", name, err)
		}
	}
	must.Succeed(t, os.Remove(filepath.Join(dir, "ca-key.pem")))
	expect("--add-node e", 1, "needs ca.pem and ca-key.pem")
	if _, err := os.Stat(filepath.Join(dir, "node-6")); err == nil {
		t.Error("a refused node was written")
	}
}

// The guide to a cluster starts the nodes.
func TestInitClusterWithoutSecurity(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	for _, step := range []struct {
		line string
		code int
		want string
	}{
		{"", 2, "run quire serve"},
		{"--nodes 3 --user ann", 2, "--user needs --secure"},
		{"--hosts a,b,c", 0, "anyone who reaches these hosts"},
		{"--add-node c --secure", 1, "is not secured"},
		{"--add-node c", 0, "Wrote node 4"},
	} {
		code, stdout, stderr := clitest.Run(clitest.Func(Init), "", append(strings.Fields(step.line), dir)...)
		if code != step.code || !strings.Contains(stdout+stderr, step.want) {
			t.Fatalf("%s: code %d, want %d and %q:\n%s%s", step.line, code, step.code, step.want, stdout, stderr)
		}
	}
	file := must.Get(serverconfig.Read(filepath.Join(dir, "node-4", "server.properties")))
	if r := file.Validate(); len(r.Errors) > 0 || file.Values["advertised.listeners"] != "PLAINTEXT://c:9095,CONTROLLER://c:9096" {
		t.Errorf("node 4: %v, %v", r.Errors, file.Values)
	}
	if keys := must.Get(filepath.Glob(filepath.Join(dir, "*", "*.pem"))); len(keys) > 0 {
		t.Errorf("it wrote %v", keys)
	}
}

func TestInitTurnsOnFsyncAndANewNodeFollowsItsCluster(t *testing.T) {
	initialize := func(line, dir string) {
		t.Helper()
		if code, _, stderr := clitest.Run(clitest.Func(Init), "", append(strings.Fields(line), dir)...); code != 0 {
			t.Fatalf("%s: %s", line, stderr)
		}
	}
	expect := func(dir, want string) {
		t.Helper()
		file := must.Get(serverconfig.Read(filepath.Join(dir, "server.properties")))
		if got := file.Values["log.flush.interval.messages"]; got != want {
			t.Errorf("%s has log.flush.interval.messages=%s, want %q", dir, got, want)
		}
	}
	single := filepath.Join(t.TempDir(), "node")
	initialize("--secure", single)
	expect(single, "1")

	for _, secure := range []string{"", " --secure"} {
		dir := filepath.Join(t.TempDir(), "cluster")
		initialize("--hosts a,b,c"+secure, dir)
		expect(filepath.Join(dir, "node-3"), "1")
		initialize("--add-node d"+secure, dir)
		expect(filepath.Join(dir, "node-4"), "1")

		first := filepath.Join(dir, "node-1", "server.properties")
		turnedOff := strings.Replace(string(must.Get(os.ReadFile(first))), flushProperty, "", 1)
		must.Succeed(t, os.WriteFile(first, []byte(turnedOff), 0o600))
		initialize("--add-node e"+secure, dir)
		expect(filepath.Join(dir, "node-5"), "")
	}
}

func TestNewNodeGetsTheSettingsThatAllOthersHave(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "cluster")
	initialize := func(line string) {
		if code, _, stderr := clitest.Run(clitest.Func(Init), "", append(strings.Fields(line), dir)...); code != 0 {
			t.Fatalf("%s: %s", line, stderr)
		}
	}
	initialize("--secure --hosts a,b,c")
	for _, id := range []string{"1", "2", "3"} {
		name := filepath.Join(dir, "node-"+id, "server.properties")
		text := strings.Replace(string(must.Get(os.ReadFile(name))), "min.insync.replicas=2", "min.insync.replicas=1", 1)
		text += "console.schema.registry.url = http://registry:8081\r\nbroker.rack=a\nnum.partitions=" + id + "\n"
		text += `sasl.login.x=${env:A}\n\\ü`
		must.Succeed(t, os.WriteFile(name, []byte(text), 0o600))
	}
	initialize("--secure --add-node d")
	first := must.Get(serverconfig.Read(filepath.Join(dir, "node-1", "server.properties")))
	added := must.Get(serverconfig.Read(filepath.Join(dir, "node-4", "server.properties")))
	for key, want := range map[string]string{
		"console.schema.registry.url": "http://registry:8081", "min.insync.replicas": "1", "sasl.login.x": first.Values["sasl.login.x"],
		"broker.rack": "", "num.partitions": "", "node.id": "4", "ssl.keystore.location": filepath.Join(dir, "node-4", "server.pem"),
	} {
		if got := added.Values[key]; got != want {
			t.Errorf("%s=%q, want %q", key, got, want)
		}
	}
}

func TestInitWithASchemaRegistry(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct {
		line, dir       string
		code            int
		file, key, want string // without a file, want is part of the output
	}{
		{"--nodes 3", "off", 0, "node-1/server", "schema.registry.listener", ""},
		{"--add-node localhost", "off", 0, "node-4/server", "schema.registry.listener", ""},
		{"--add-node localhost --schema-registry", "off", 0, "node-5/server", "schema.registry.listener", "localhost:8081"},
		{"--nodes 9 --schema-registry", "nine", 0, "node-9/server", "schema.registry.listener", "localhost:8881"},
		{"--hosts a,b,b --schema-registry", "plain", 0, "client", "schema.registry.url", "http://a:8081,http://b:8081,http://b:8181"},
		{"--add-node b", "plain", 0, "node-4/server", "schema.registry.listener", ":8281"},
		{"--add-node c --schema-registry=false", "plain", 0, "node-5/server", "schema.registry.listener", ""},
		{"--secure --hosts a,b,c --schema-registry", "secure", 0, "node-3/server", "schema.registry.ssl.enable", "true"},
		{"--secure --add-node a", "secure", 0, "", "", "The schema registry is at https://a:8181"},
		{"--secure --schema-registry --schema-registry-port 81", "one", 0, "client", "schema.registry.url", "https://localhost:81"},
		{"--nodes 3 --schema-registry-port 81", "bad", 2, "", "", "needs --schema-registry"},
		{"--nodes 3 --schema-registry --schema-registry-port 0", "bad", 2, "", "", "expected 1 to 65535"},
		{"--nodes 3 --schema-registry --schema-registry-port 8086", "bad", 2, "", "", "used twice"},
		{"--secure --schema-registry --port 8080", "bad", 2, "", "", "used twice"},
	} {
		dir := filepath.Join(root, step.dir)
		code, stdout, stderr := clitest.Run(clitest.Func(Init), "", append(strings.Fields(step.line), dir)...)
		if code != step.code || (step.file == "" && !strings.Contains(stdout+stderr, step.want)) {
			t.Fatalf("%s: code %d, want %d and %q:\n%s%s", step.line, code, step.code, step.want, stdout, stderr)
		}
		if step.file == "" {
			continue
		}
		if got := must.Get(serverconfig.Read(filepath.Join(dir, step.file+".properties"))).Values[step.key]; got != step.want {
			t.Errorf("%s: %s=%s, want %q", step.line, step.key, got, step.want)
		}
	}
}
