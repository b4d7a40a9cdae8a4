package cli_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// An analyst keeps the table of topic t.
type analyst struct {
	user
	dir string
}

func newAnalyst(t *testing.T, opts ...quiretest.Option) analyst {
	u, _ := newUser(t, opts...)
	u.run("topic create t -p 1", 0, "")
	return analyst{u, filepath.Join(t.TempDir(), "tables")}
}

func (a analyst) write(flags string, code int, want string) {
	a.Helper()
	a.run("table run "+a.dir+" --topics t --once "+flags, code, want)
}

func (a analyst) produce(keys ...string) {
	for _, key := range keys {
		a.pipe("of "+key, "produce t --key "+key, 0, "")
	}
}

// stored returns the rows of all data files as JSON, without their null columns.
func (a analyst) stored() (text string) {
	for _, name := range must.Get(filepath.Glob(a.dir + "/t/data/*.parquet")) {
		content := must.Get(os.ReadFile(name))
		for _, row := range must.Get(parquet.Read[any](bytes.NewReader(content), int64(len(content)))) {
			for name, value := range row.(map[string]any) {
				if value == nil {
					delete(row.(map[string]any), name)
				}
			}
			text += string(must.Get(json.Marshal(row))) + "\n"
		}
	}
	return text
}

func (a analyst) has(want string, lacks ...string) {
	a.Helper()
	stored := a.stored()
	if !strings.Contains(stored, want) {
		a.Errorf("%s is missing in:\n%s", want, stored)
	}
	for _, text := range lacks {
		if strings.Contains(stored, text) {
			a.Errorf("%s is in:\n%s", text, stored)
		}
	}
}

func TestANewTableNeedsAChoice(t *testing.T) {
	a := newAnalyst(t)
	a.produce("ann")
	a.write("", 2, "--keep 30d or --keep forever...whoever can read")
	a.write("--keep 1d --topics orders", 1, "--topics orders matches no topic")
	a.write("--keep 1d", 0, "added 1 row.")
	if mode := must.Get(os.Stat(a.dir)).Mode().Perm(); mode != 0o700 {
		t.Errorf("the directory has the mode %v", mode)
	}
	a.write("", 0, "added 0 rows.")
	a.run("topic create t2 -p 1 -c cleanup.policy=compact", 0, "")
	a.write("--topics t2", 2, "--keep")
	a.write("--topics t.", 1, "matches no topic") // a name's dot is only a dot
	a.write("--topics .* --keep forever", 0, "/t: added 0 rows...t2: added 0 rows")
	a.run("table status "+a.dir, 0, "t 1 1 ...forever...\nt2 0 0...Topic t2 is compacted...QUALIFY")
	a.run("table verify "+a.dir, 0, "Table t is intact: 1 row, of which the topic still has 1.")
}

func TestADryRunChangesNoTable(t *testing.T) {
	a := newAnalyst(t)
	a.produce("ann")
	a.write("--dry-run", 2, "--keep 30d or --keep forever")
	a.write("--keep 1d --dry-run", 0, "Would create table "+a.dir+"/t.")
	if _, err := os.Stat(a.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the directory: %v", err)
	}
	a.write("--keep 1d", 0, "added 1 row.")
	a.produce("bob")
	a.write("--raw --dry-run", 2, "--raw")
	must.Eventually(t, "the row is older than a second", func() bool {
		plan := a.run("table run "+a.dir+" --topics t --keep 1s --dry-run", 0, "Would add")
		return strings.Contains(plan, "Would remove 1 row of table t.")
	})
	a.has("of ann", "of bob")
	a.run("table status "+a.dir, 0, "1d")
}

func TestAGapStopsOnlyItsTable(t *testing.T) {
	a := newAnalyst(t)
	a.run("topic create t2 -p 1", 0, "")
	a.produce("ann", "bob")
	a.run("topic trim t --before 1 --yes", 0, "")
	a.write("--keep 1d --topics t2", 0, "added 1 row.")
	a.pipe("x", "produce t2", 0, "")
	a.run("topic trim t2 --before end --yes", 0, "")
	a.write("--topics t2", 1, "t2-0 has lost 1 offset from 0 on") // before its first row
	a.write("--topics t2 --continue t2", 0, "")
	a.produce("cid")
	a.run("topic trim t --before 2 --yes", 0, "") // up to where the table is
	a.write("", 0, "added 1 row.")
	a.produce("dan", "eve")
	a.run("topic trim t --before 4 --yes", 0, "")
	a.pipe("x", "produce t2", 0, "")
	a.write("--topics t2", 1, "t-0 has lost 1 offset from 3 on...--continue t...t2: added 1 row")
	a.run("table status "+a.dir, 1, "--continue t")
	a.run("table verify "+a.dir, 1, "--continue t")
	a.write("--continue t --dry-run", 0, "Would add")
	a.write("--dry-run", 1, "t-0 has lost 1 offset from 3 on...1 of 1 table would not catch up")
	a.write("--continue t", 0, "added 1 row.")
	a.run("table verify "+a.dir, 0, "3 rows, of which the topic still has 1.")
}

func TestAStoppedTableStillErases(t *testing.T) {
	a := newAnalyst(t)
	a.produce("ann", "bob", "cid")
	a.write("--keep 1d", 0, "added 3 rows.")
	a.run("erase --topic t --key cid --yes", 0, "")
	a.run("topic delete t --yes", 0, "")
	a.write("", 0, "and erased 1. Its topic was deleted.")
	a.run("topic create t -p 1", 0, "")
	a.produce("dan", "eve", "fay", "gil")
	a.write("", 1, "deleted and created again...another URL")
	a.run("erase --topic t --key ann --yes", 0, "")
	a.write("--continue t --dry-run", 1, "partition 0 has another record at offset 2")
	a.write("--continue t", 1, "partition 0 has another record at offset 2")
	a.has("of bob", "ann", "cid", "dan")

	other := analyst{user{t, "--bootstrap-server " + quiretest.Start(t).Addr()}, a.dir}
	other.run("topic create t -p 1", 0, "")
	other.run("erase --topic t --key bob --yes", 0, "")
	other.write("", 1, "Check --bootstrap-server")
	a.has("of bob")
}

func TestATableContinuesWithARestoredTopic(t *testing.T) {
	a, store := newAnalyst(t), "file://"+t.TempDir()
	a.produce("ann", "bob")
	a.write("--keep 1d", 0, "added 2 rows.")
	a.produce("cid")
	a.run("backup create "+store, 0, "")
	a.flags = "--bootstrap-server " + quiretest.Start(t).Addr()
	a.run("backup restore --yes "+store, 0, "")
	a.write("", 1, "add --continue t")
	a.write("--continue t", 0, "added 1 row.")
	a.run("table verify "+a.dir, 0, "3 rows, of which the topic still has 3.")
}

func TestARestoredTopicKeepsTheErasuresOfItsTable(t *testing.T) {
	a, store := newAnalyst(t), "file://"+t.TempDir()
	a.produce("ann", "bob")
	a.write("--keep 1d", 0, "added 2 rows.")
	a.run("backup create "+store, 0, "")
	a.run("erase --topic t --key bob --yes", 0, "") // the last record
	a.run("topic delete t --yes", 0, "")
	a.run("backup restore --yes --topic t "+store, 0, "")
	a.write("--continue t", 0, "and erased 1.")
	a.has("of ann", "bob")
}

func TestAnErasureFindsEncodedKeysThatOnlyTheTableHas(t *testing.T) {
	a := newAnalyst(t)
	a.run("schema register t-key "+clitest.File(t, "key.avsc", `"string"`), 0, "")
	for _, key := range []string{"\x00\x00\x00\x00\x01\x06ann", "\x00\x00\x00\x00\x00\x00\x00M", `"cid"`, "\x00\x00\x00\x00\x01\x06dan"} {
		a.pipe(key+"=v", "produce t --key-separator =", 0, "")
	}
	a.write("--keep 1d", 0, "added 4 rows.")
	a.run("topic trim t --before end --yes", 0, "")
	a.run("erase --topic t --key ann --key 77 --key cid --yes", 0, "")
	a.write("", 0, "and erased 3.")
	a.has(`"_key":"dan"`)
}

func TestARequestStaysUntilItsTablesHaveAppliedIt(t *testing.T) {
	var faults quiretest.Faults
	a := newAnalyst(t, quiretest.WithFaults(&faults))
	a.produce("ann")
	a.write("--keep 1d", 0, "")
	faults.Inject(quiretest.Fault{API: kmsg.ListGroups, Err: kerr.CoordinatorLoadInProgress, Times: 2})
	id := regexp.MustCompile(`Request (\w+)`).FindStringSubmatch(a.run("erase --topic t --key ann --yes", 0, "Its table in"))[1]
	a.run("erase forget --yes "+id, 1, "has not applied the request")
	a.write("", 0, "and erased 1.")
	a.run("erase status", 0, "No copy is left in topic t.\n")
	a.run("erase forget --yes "+id, 0, "Removed 1")
}

func TestATruncatedLogStopsItsTable(t *testing.T) {
	t.Parallel()
	truncateUnderTable(t, true)
	truncateUnderTable(t, false)
}

func truncateUnderTable(t *testing.T, seenShort bool) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	data, snapshot := t.TempDir(), t.TempDir()
	nodes := quiretest.StartCluster(t, 1, quiretest.OnDisk(data), quiretest.WithTopic("t", 1))
	a := analyst{user{t, "--bootstrap-server " + nodes.Addr(1)}, t.TempDir()}
	a.produce("ann")
	a.write("--keep 1d", 0, "added 1 row.")
	nodes.Stop(1)
	must.Succeed(t, os.CopyFS(snapshot, os.DirFS(data)))
	nodes.Restart(1)
	a.produce("bob")
	a.write("", 0, "added 1 row.") // another leader epoch is no truncation
	nodes.Stop(1)
	must.Succeed(t, os.RemoveAll(data), os.CopyFS(data, os.DirFS(snapshot)))
	nodes.Restart(1)
	if seenShort {
		a.write("", 1, "was truncated...partition 0 ends at offset 1, and the table at 2")
	}
	a.run("erase --topic t --key bob --yes", 0, "")
	a.produce("cid")
	a.write("", 1, "was truncated...another URL")
	a.run("table status "+a.dir, 1, "was truncated")
	a.has("of ann", "bob", "cid")
}

func TestAnErasureReachesTheTablesOfAReader(t *testing.T) {
	t.Parallel()
	nodes := quiretest.StartCluster(t, 1, quiretest.WithUser("root", "secret"), quiretest.WithUser("reader", "secret"),
		quiretest.WithUser("eve", "secret"), quiretest.WithTopic("t", 1), quiretest.WithACLs(
			quiretest.ACL{User: "root", Operations: []string{"all"}, Topic: "*", Group: "*", Cluster: true},
			quiretest.ACL{User: "reader", Operations: []string{"read", "describeconfigs"}, Topic: "t", Group: "*"},
			quiretest.ACL{User: "eve", Operations: []string{"describe", "describeconfigs"}, Topic: "t"}))
	dir := t.TempDir()
	as := func(name string) analyst {
		login := clitest.File(t, name+".properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="+
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="`+name+`" password="secret";`)
		return analyst{user{t, "--bootstrap-server " + nodes.Addr(1) + " --command-config " + login}, dir}
	}
	root, reader, eve := as("root"), as("reader"), as("eve")
	root.produce("ann", "bob")
	eve.write("--keep 1d", 1, "Read on topic t")
	reader.write("", 0, "added 2 rows.")
	root.run("erase --topic t --key ann --yes", 0, "That covers only this cluster...Its table in "+dir)
	root.produce("ann")
	eve.run("table status "+dir, 1, "needs Read on topic t")
	reader.run("table status "+dir, 1, "1 erase request")
	reader.write("", 0, "added 1 row, and erased 1.")
	reader.run("table status "+dir, 0, "")
	reader.has(`"_key":"ann","_offset":2`, `"_offset":0`)
	reader.run("backup create file://"+t.TempDir(), 1, "Alter on the cluster")
}

func (a analyst) register(fields string) {
	schema := clitest.File(a.T, "user.avsc", `{"type":"record","name":"User","fields":[`+fields+`]}`)
	a.run("schema register t-value "+schema, 0, "")
}

func TestATableDropsFields(t *testing.T) {
	a := newAnalyst(t)
	a.register(`{"name":"name","type":"string"},{"name":"email","type":"string"}`)
	a.pipe(`{"key":"gone","value":null}`, "produce t --json", 0, "")
	a.write("--keep 1d --drop emial", 0, "added 1 row.")
	a.pipe(`{"name":"Ann","email":"ann@example.com"}`, "produce t --subject t-value", 0, "")
	a.write("", 1, "no record has a field emial; did you mean email?")
	a.run("table status "+a.dir, 1, "no record has a field emial")
	a.write("--drop email", 0, "added 1 row.")
	a.register(`{"name":"name","type":"string"},{"name":"mail","aliases":["email"],"type":"string"}`)
	a.pipe(`{"name":"Bob","mail":"bob@example.com"}`, "produce t --subject t-value", 0, "")
	a.pipe("cid@example.com", "produce t", 0, "")
	a.write("--drop name", 2, "were written with --drop email")
	a.pipe(`{"Email":"dan@example.com"}`, "produce t", 0, "")
	a.write("", 0, "added 3 rows (2 with an _error).")
	a.has(`"name":"Bob"`, "example.com", `mail"`, "_raw")
	a.run("table status "+a.dir, 0, "is written with --drop email")
}

func TestATableWaitsForItsRegistry(t *testing.T) {
	a := newAnalyst(t)
	a.register(`{"name":"name","type":"string"}`)
	a.pipe(`{"name":"Ann"}`, "produce t --subject t-value", 0, "")
	for status, want := range map[int]string{
		http.StatusNotFound: "--schema-registry", http.StatusForbidden: "refuses", http.StatusBadGateway: "does not answer",
	} {
		other := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"error_code":%d}`, status)
		}))
		a.write("--keep 1d --timeout 500ms --schema-registry "+other.URL, 1, want)
		other.Close()
	}
	a.pipe("\x00\x00\x00\x00\x63unknown", "produce t", 0, "")
	a.write("", 0, "added 2 rows (1 with an _error).")
	a.has(`"name":"Ann"`)
	a.has(`has no schema 99`)

	a.pipe(`{"name":"Bob"}`, "produce t --subject t-value", 0, "")
	a.run("schema delete t-value --yes", 0, "")
	a.run("schema delete t-value --permanent --yes", 0, "")
	a.write("", 1, "--continue t")
	a.run("table verify "+a.dir, 1, "has none of the topic's schemas")
	a.write("--continue t", 0, "added 1 row (1 with an _error).")
}

func TestADamagedFileStopsOnlyItsOwnRows(t *testing.T) {
	a := newAnalyst(t)
	for _, key := range []string{"ann", "bob", "cid"} {
		a.produce(key)
		a.write("--keep 1d", 0, "")
	}
	names := must.Get(filepath.Glob(a.dir + "/t/data/*"))
	content := must.Get(os.ReadFile(names[0]))
	content[bytes.Index(content, []byte("_offset"))] ^= 2 // in the footer
	must.Succeed(t, os.WriteFile(names[0], content, 0o644))
	a.run("table verify "+a.dir, 1, filepath.Base(names[0])+" is damaged...--continue t")
	must.Succeed(t, os.Remove(names[0]))
	a.run("table status "+a.dir, 1, "is missing")
	a.run("erase --topic t --key bob --yes", 0, "")
	a.produce("dan")
	a.write("", 1, "is missing...--continue t")
	a.has("of dan", "bob")
	a.write("--dry-run", 0, "Its last run had a problem:...is missing")
	a.write("--continue t --dry-run", 0, "Would drop 1 row of table t")
	a.write("--continue t", 0, "and dropped 1 with damaged files.")
	a.run("table verify "+a.dir, 0, "2 rows")
}

func TestATableHasOnePlace(t *testing.T) {
	a := newAnalyst(t)
	a.produce("ann")
	a.write("--keep 1d", 0, "")
	moved := analyst{a.user, a.dir + "-moved"}
	must.Succeed(t, os.CopyFS(moved.dir, os.DirFS(a.dir)))
	moved.write("", 1, "the table was created at "+a.dir)
	moved.run("table verify "+moved.dir, 1, "the table was created at "+a.dir)
	analyst{a.user, a.dir + "/t"}.write("--keep 1d", 1, "is one table")
	must.Succeed(t, os.RemoveAll(a.dir+"/t/metadata"))
	a.write("--keep 1d", 1, "has data files, but no metadata")
}

func TestARunningWriterHasMetrics(t *testing.T) {
	a := newAnalyst(t)
	a.produce("ann")
	var out clitest.LockedBuffer
	stop, code := make(chan os.Signal, 1), make(chan int)
	go func() {
		env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return stop }}
		code <- cli.Run(env, strings.Fields("table run "+a.dir+" --topics t --keep 1d --metrics-listener 127.0.0.1:0 "+a.flags))
	}()
	must.Eventually(t, "the row is counted", func() bool {
		resp, err := (&http.Client{Timeout: time.Minute}).Get(regexp.MustCompile(`http://\S+`).FindString(out.String()))
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		return bytes.Contains(must.Get(io.ReadAll(resp.Body)), []byte(`quire_table_rows_total{topic="t"} 1`))
	})
	stop <- os.Interrupt
	if got := <-code; got != 0 {
		t.Errorf("the exit code is %d:\n%s", got, out.String())
	}
}
