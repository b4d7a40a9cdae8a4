package cli_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// journalFiles returns the files of a log directory's journal, and the marks of its partitions.
func journalFiles(dir string) (files, marks []string) {
	files = must.Get(filepath.Glob(filepath.Join(dir, ".quire-journal-*")))
	marks = must.Get(filepath.Glob(filepath.Join(dir, "*", "*.journal-*.cleaned")))
	return files, marks
}

func TestOfflineToolsReportAWaitingJournalAndKeepIt(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	dir := filepath.Join(root, "1")
	c := quiretest.StartCluster(t, 1, quiretest.OnDisk(root))
	online, offline := user{t, "--bootstrap-server " + c.Addr(1)}, user{T: t}
	file := clitest.File(t, "server.properties", fmt.Sprintf("node.id=1\nlog.dirs=%s\nlisteners=PLAINTEXT://127.0.0.1:0\n"+
		"admin.listener=\nconsole.listener=\n", filepath.ToSlash(dir)))
	silent := func(output string) {
		t.Helper()
		if strings.Contains(output, "a journal is waiting") || strings.Contains(output, ".quire-journal") {
			t.Errorf("the journal is reported:\n%s", output)
		}
	}

	online.run("topic create orders --partitions 1 -c flush.messages=1", 0, "")
	online.run("topic create idle --partitions 1", 0, "")
	online.pipe("first\n", "produce orders", 0, "")
	online.pipe("second\n", "produce orders", 0, "")
	silent(online.run("cluster status", 0, ""))
	silent(online.run("explain retention orders", 0, ""))
	silent(offline.run("migrate check "+file, 0, "This node can switch"))

	c.Kill(1)
	files, marks := journalFiles(dir)
	if len(files) == 0 || len(marks) == 0 {
		t.Fatalf("a killed node has left the journal files %v and the marks %v", files, marks)
	}
	const waiting = "a journal is waiting...start Quire on this directory and stop it cleanly"
	offline.run("migrate check "+file, 1, "Blocks the switch:..."+waiting+"...1 blocker")
	offline.run("verify "+dir, 0, waiting+"...no damage, but a journal is waiting")
	partitions := filepath.Join(dir, "orders-0") + " " + filepath.Join(dir, "idle-0")
	if out := offline.run("verify "+partitions, 0, waiting+"...2 partitions"); strings.Count(out, "stop it cleanly") != 1 {
		t.Errorf("the journal is not reported once:\n%s", out)
	}
	offline.run("doctor "+file, 0, waiting)
	offline.run("cluster recover --dry-run "+file, 0, "nothing was changed")
	if filesNow, marksNow := journalFiles(dir); !slices.Equal(files, filesNow) || !slices.Equal(marks, marksNow) {
		t.Errorf("the tools changed %v and %v to %v and %v", files, marks, filesNow, marksNow)
	}

	intact := must.Get(os.ReadFile(files[0]))
	must.Succeed(t, os.WriteFile(files[0], bytes.Replace(intact, []byte("first"), []byte("wrong"), 1), 0o644))
	offline.run("verify "+dir, 1, "the journal may have lost acknowledged records...is damaged between byte...1 file damaged")
	must.Succeed(t, os.WriteFile(files[0], intact, 0o644))

	// A power cut may leave the segment without the records, and the advice brings them back.
	must.Succeed(t, os.Truncate(filepath.Join(dir, "orders-0", "00000000000000000000.log"), 0))
	c.Restart(1)
	online.prints("consume orders", "first\nsecond\n")
	c.Stop(1)
	silent(offline.run("verify "+dir, 0, "all good"))
	silent(offline.run("migrate check "+file, 0, "This node can switch"))
}
