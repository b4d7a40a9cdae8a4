package storagetest

import (
	"crypto/sha256"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
)

var (
	topicLine   = regexp.MustCompile(`(?m)^Topic: (\S+)\s.*Configs: (\S+)$`)
	intSettings = map[string]func(*storage.Config, int64){
		"index.interval.bytes": func(c *storage.Config, v int64) { c.IndexInterval = int32(v) },
		"segment.bytes":        func(c *storage.Config, v int64) { c.SegmentBytes = int32(v) },
		"segment.index.bytes":  func(c *storage.Config, v int64) { c.IndexBytesMax = int32(v) },
		"segment.ms":           func(c *storage.Config, v int64) { c.SegmentMs = v },
	}
)

// GoldenConfigs reads the settings of topics from admin.txt.
func GoldenConfigs(t testing.TB, name string) func(topic string) storage.Config {
	t.Helper()
	b, err := os.ReadFile(golden.Report(t, name, "admin.txt"))
	if err != nil {
		t.Fatal(err)
	}
	configs := map[string]storage.Config{}
	for _, m := range topicLine.FindAllSubmatch(b, -1) {
		c := storage.DefaultConfig()
		for setting := range strings.SplitSeq(string(m[2]), ",") {
			key, value, _ := strings.Cut(setting, "=")
			if set := intSettings[key]; set != nil {
				n, err := strconv.ParseInt(value, 10, 64)
				if err != nil {
					t.Fatal(err)
				}
				set(&c, n)
			}
			c.Preallocate = c.Preallocate || setting == "preallocate=true"
		}
		configs[string(m[1])] = c
	}
	return func(topic string) storage.Config {
		c, ok := configs[topic]
		if !ok {
			c = storage.DefaultConfig()
		}
		c.ProducerExpirationMs = math.MaxInt64
		return c
	}
}

// GoldenFiles reads a files.txt: the sum of each file by its path.
func GoldenFiles(t testing.TB, elem ...string) map[string]string {
	t.Helper()
	b, err := os.ReadFile(golden.Report(t, elem[0], elem[1:]...))
	if err != nil {
		t.Fatal(err)
	}
	sums := map[string]string{}
	for line := range strings.Lines(string(b)) {
		f := strings.SplitN(strings.TrimSpace(line), " ", 3)
		sums[f[2]] = f[0]
	}
	return sums
}

// OpenGolden opens one partition's directory of an unpacked golden.
func OpenGolden(t testing.TB, data, dir string, cfg func(string) storage.Config, events func(storage.Event)) *storage.Log {
	t.Helper()
	fsys := vfs.OS()
	tp, kind, ok := logfile.ParseDirName(dir)
	if !ok || kind != logfile.DirLive {
		t.Fatalf("%s is no partition's directory", dir)
	}
	points := map[string]map[TopicPartition]Offset{}
	for _, name := range []string{checkpoint.RecoveryPointFile, checkpoint.LogStartFile} {
		offsets, err := checkpoint.ReadOffsets(fsys, filepath.Join(data, name))
		if err != nil && !os.IsNotExist(err) {
			t.Fatal(err)
		}
		points[name] = offsets
	}
	_, err := os.Stat(filepath.Join(data, ".kafka_cleanshutdown"))
	l, err := storage.OpenLog(storage.LogOptions{
		FS: fsys, Dir: filepath.Join(data, dir), Partition: tp, Config: cfg(tp.Topic), Clean: err == nil,
		RecoveryPoint: points[checkpoint.RecoveryPointFile][tp], LogStart: points[checkpoint.LogStartFile][tp], Metadata: tp == logfile.MetadataPartition, Events: events,
	})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// PartitionDirs lists the partitions' directories under root, as data/topic-0.
func PartitionDirs(t testing.TB, root string) (dirs []string) {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, "*", "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range found {
		_, kind, ok := logfile.ParseDirName(filepath.Base(d))
		if info, err := os.Stat(d); err == nil && info.IsDir() && ok && kind == logfile.DirLive {
			dirs = append(dirs, d)
		}
	}
	return dirs
}

// sums returns the sum of each file in dir by its path from root.
func sums(t testing.TB, root, dir string) map[string]string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, e := range entries {
		if e.Name() == logfile.SegmentList { // Kafka has none
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			t.Fatal(err)
		}
		rel, _ := filepath.Rel(root, filepath.Join(dir, e.Name()))
		all[rel] = fmt.Sprintf("%x", sha256.Sum256(b))
	}
	return all
}

// WantSums compares a partition's files with what Kafka made of them.
func WantSums(t *testing.T, root, dir string, want map[string]string, ignore func(name string) bool) {
	t.Helper()
	got := sums(t, root, dir)
	rel, _ := filepath.Rel(root, dir)
	names := map[string]bool{}
	for n := range got {
		names[n] = true
	}
	for n := range want {
		if filepath.Dir(n) == rel {
			names[n] = true
		}
	}
	for n := range names {
		if strings.HasSuffix(n, logfile.WindowSuffix) || strings.HasSuffix(n, logfile.TxnChecksums) {
			continue // ours alone
		}
		if got[n] != want[n] && !ignore(filepath.Base(n)) {
			info, _ := os.Stat(filepath.Join(root, n))
			size := int64(-1)
			if info != nil {
				size = info.Size()
			}
			t.Errorf("%s: sum %.8s, Kafka's %.8s (%d bytes)", n, got[n], want[n], size)
		}
	}
}

// GoldenCleanerConfigs are GoldenConfigs with what the cleaner needs to know.
func GoldenCleanerConfigs(t testing.TB, name string) func(topic string) storage.Config {
	t.Helper()
	plain := GoldenConfigs(t, name)
	b, err := os.ReadFile(golden.Report(t, name, "admin.txt"))
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for _, m := range topicLine.FindAllSubmatch(b, -1) {
		set[string(m[1])] = string(m[2])
	}
	return func(topic string) storage.Config {
		c := plain(topic)
		c.Delete, c.RetentionMs = false, -1
		c.Compact = strings.Contains(set[topic], "cleanup.policy=compact")
		for s := range strings.SplitSeq(set[topic], ",") {
			key, value, _ := strings.Cut(s, "=")
			n, _ := strconv.ParseInt(value, 10, 64)
			switch key {
			case "delete":
				c.Delete = true
			case "delete.retention.ms":
				c.DeleteRetentionMs = n
			case "min.compaction.lag.ms":
				c.MinCompactionLagMs = n
			case "retention.ms":
				c.RetentionMs = n
			case "min.cleanable.dirty.ratio":
				c.MinCleanableDirtyRatio, _ = strconv.ParseFloat(value, 64)
			}
		}
		return c
	}
}
