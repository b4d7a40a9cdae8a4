package released

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/backup"
	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// Since 0.3.0 an archive also has what the commands leave: an erase request and a node in maintenance in its cluster, and beside
// that the directories backup and profiles.

const releasedPeople = "0:a=1 2:b=3"

func (t releasedTest) writeOperations(root, addr string) {
	c := t.client(addr)
	t.must(kadm.NewClient(c).CreateTopic(t.ctx, 1, 3, nil, "people"))
	t.produce(c, "people", 0, "a=1 secret=2 b=3 end=1")
	store := filepath.Join(root, "backup")
	t.must(os.Mkdir(store, 0o755))
	for _, line := range []string{
		"profile save production --bootstrap-server " + addr,
		"erase --topic people --key secret --yes --profile production",
		"backup create file://" + store + " --profile production",
		"cluster maintenance 3 --yes --profile production",
	} {
		cmd := exec.CommandContext(t.ctx, *releasedBinary, strings.Fields(line)...)
		cmd.Env = append(os.Environ(), "QUIRE_PROFILE_DIR="+filepath.Join(root, "profiles"))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
}

// command runs a command of this release, which must succeed and print want.
func (t releasedTest) command(want string, args ...string) {
	t.Helper()
	var out strings.Builder
	code := cli.Main(append([]string{"quire"}, args...), strings.NewReader(""), &out, &out)
	if code != 0 || !strings.Contains(out.String(), want) {
		t.Fatalf("%q: code %d and\n%s\nwant %q", args, code, &out, want)
	}
}

// checkOperations finds what writeOperations left. The cluster at addr has got records since its backup.
func (t releasedTest) checkOperations(root, addr string) {
	t.Setenv("QUIRE_PROFILE_DIR", filepath.Join(root, "profiles"))
	t.command("127.0.0.1:", "profile", "show", "production")
	t.command("people", "erase", "status", "--bootstrap-server", addr)
	t.checkPeople(addr)
	configs, err := kadm.NewClient(t.client(addr)).DescribeBrokerConfigs(t.ctx)
	t.must(err)
	inMaintenance := func(c kadm.Config) bool { return c.Key == metadata.MaintenanceKey && c.MaybeValue() == "3" }
	if !slices.ContainsFunc(configs[0].Configs, inMaintenance) {
		t.Error("node 3 is no longer in maintenance")
	}
	t.command("", "cluster", "maintenance", "3", "--end", "--bootstrap-server", addr)

	url := "file://" + filepath.Join(root, "backup")
	t.command("equals the cluster", "backup", "verify", url, "--against-cluster", "--bootstrap-server", addr)
	restored := t.restore(url)
	t.checkTopics(restored)
	t.checkPeople(restored)

	store, err := backup.Open(url)
	t.must(err)
	defer store.Close()
	first, err := store.Load(t.ctx, "")
	t.must(err)
	t.command("is good", "backup", "create", url, "--bootstrap-server", addr)
	second, err := store.Load(t.ctx, "")
	t.must(err)
	if !slices.ContainsFunc(second.Packs, func(p backup.Pack) bool { return slices.Contains(first.Packs, p) }) {
		t.Error("the next backup shares no pack with that of the release")
	}
	t.command("Removed 1 backup", "backup", "prune", url, "--keep-last", "1", "--yes")
	t.command("equals the cluster", "backup", "verify", url, "--against-cluster", "--bootstrap-server", addr)
	restored = t.restore(url)
	t.checkPeople(restored)
	if got := t.consume(restored, "payments", 0, kgo.ReadCommitted()); got != "0:committed=1" { // up to the record after the first backup
		t.Errorf("the continued backup has the payments %q", got)
	}
}

func (t releasedTest) checkPeople(addr string) {
	t.Helper()
	if got := t.consume(addr, "people", 0, kgo.ReadUncommitted()); got != releasedPeople {
		t.Errorf("the erased topic has %q, want %q", got, releasedPeople)
	}
}

// restore restores the newest backup into a new node, and returns its address.
func (t releasedTest) restore(url string) string {
	n, err := quire.Start(guardtest.Watch(t.ctx, t), quire.Options{Properties: releasedProperties(t.TempDir(), "127.0.0.1:0")})
	t.must(err)
	t.Cleanup(func() { t.must(n.Close(context.Background())) })
	t.command("Restored 5 topics and 1 group",
		"backup", "restore", url, "--config", "remote.storage.enable=false", "--yes", "--bootstrap-server", n.Addr())
	return n.Addr()
}
