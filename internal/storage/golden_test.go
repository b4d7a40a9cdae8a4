package storage_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A goldenPartition is what Kafka says of a partition.
type goldenPartition struct {
	Partition     string
	LogStart      storage.Offset
	LastStable    storage.Offset
	HighWatermark storage.Offset
	LogEnd        storage.Offset
	MaxTimestamp  struct {
		Offset    storage.Offset
		Timestamp int64
	}
	Producers []struct {
		ID               int64
		Epoch            int16
		LastSequence     int32
		LastTimestamp    int64
		CoordinatorEpoch int32
		TxnStart         storage.Offset
	}
}

// goldenContents reads the lines of contents.txt that describe partitions.
func goldenContents(t testing.TB, name string) map[string]goldenPartition {
	t.Helper()
	content, err := os.ReadFile(golden.Report(t, name, "contents.txt"))
	if err != nil {
		t.Fatal(err)
	}
	if diff, err := os.ReadFile(golden.Report(t, name, "after-restart.diff")); err == nil {
		for line := range bytes.Lines(diff) { // what a restart changes is what is seen here
			if after, ok := bytes.CutPrefix(line, []byte("< ")); ok {
				content = append(content, after...)
			}
		}
	}
	all := map[string]goldenPartition{}
	for lines := bufio.NewReader(bytes.NewReader(content)); ; {
		line, err := lines.ReadBytes('\n')
		if bytes.HasPrefix(line, []byte(`{"partition"`)) {
			var p goldenPartition
			if err := json.Unmarshal(line, &p); err != nil {
				t.Fatal(err)
			}
			all[p.Partition] = p
		}
		if err != nil {
			return all
		}
	}
}

// wantContents compares what a log says of itself with what Kafka said.
func wantContents(t *testing.T, l *storage.Log, p goldenPartition) {
	t.Helper()
	if l.StartOffset() != p.LogStart || l.EndOffset() != p.LogEnd || l.LastStableOffset(p.HighWatermark) != p.LastStable {
		t.Errorf("start %d, end %d, stable %d; Kafka: %d, %d, %d", l.StartOffset(), l.EndOffset(), l.LastStableOffset(p.HighWatermark), p.LogStart, p.LogEnd, p.LastStable)
	}
	largest, err := l.OffsetOfMaxTimestamp()
	if err != nil {
		t.Fatal(err)
	}
	if largest.Offset != p.MaxTimestamp.Offset || largest.Timestamp != p.MaxTimestamp.Timestamp {
		t.Errorf("greatest time %d at %d, Kafka: %d at %d", largest.Timestamp, largest.Offset, p.MaxTimestamp.Timestamp, p.MaxTimestamp.Offset)
	}
	var got, want []string
	for _, q := range l.Producers().All() {
		got = append(got, fmt.Sprint(q))
	}
	for _, q := range p.Producers {
		want = append(want, fmt.Sprint(storage.ProducerInfo{ProducerID: q.ID, ProducerEpoch: q.Epoch, LastSequence: q.LastSequence, LastTimestamp: q.LastTimestamp, CoordinatorEpoch: q.CoordinatorEpoch, CurrentTxnStart: q.TxnStart}))
	}
	sort.Strings(got)
	sort.Strings(want)
	if !slices.Equal(got, want) {
		t.Errorf("producers %v\nKafka: %v", got, want)
	}
}

// Kafka's clean directories open without a byte being read that need not be, say what Kafka said, and are the same bytes afterwards.
func TestGoldenClean(t *testing.T) {
	for _, name := range []string{"plain-clean", "transactions-v0", "transactions-v1", "transactions-v2", "groups",
		"compacted-1-before", "compacted-1-after", "compacted-2-before", "compacted-2-after", "jbod"} {
		t.Run(name, func(t *testing.T) {
			root := golden.Unpack(t, name)
			contents, cfg, want := goldenContents(t, name), storagetest.GoldenConfigs(t, name), storagetest.GoldenFiles(t, name, "files.txt")
			for _, dir := range storagetest.PartitionDirs(t, root) {
				base := filepath.Base(dir)
				p, known := contents[base]
				if !known || base == "__share_group_state-2" { // its start moved after it was asked
					continue
				}
				t.Run(base, func(t *testing.T) {
					l := storagetest.OpenGolden(t, filepath.Dir(dir), base, cfg, func(e storage.Event) {
						if e.Kind == "recover" && !strings.HasSuffix(e.Cause, "it was marked for deletion before the shutdown") || e.Kind == "rebuild-index" {
							t.Errorf("%s at %d: %s", e.Kind, e.Offset, e.Cause)
						}
					})
					if damage, err := scrub.Verify(t.Context(), l, nil); len(damage) > 0 || err != nil {
						t.Errorf("scrub: %v, %v", damage, err)
					}
					wantContents(t, l, p)
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
					storagetest.WantSums(t, root, dir, want, func(n string) bool {
						o, suffix, ok := logfile.ParseName(n)
						stray := ok && suffix == logfile.SnapshotSuffix && (o < l.EndOffset() || want[filepath.Join("data", base, n)] == "") // Kafka's next start removes or makes it, too
						return strings.HasSuffix(n, logfile.DeletedSuffix) || n == logfile.LeaderEpochs || stray
					})
				})
			}
		})
	}
}

// The metadata log is read whole at every start, and stays as it is.
func TestGoldenMetadataLog(t *testing.T) {
	for _, name := range []string{"plain-clean", "metadata-rich"} {
		t.Run(name, func(t *testing.T) {
			root := golden.Unpack(t, name)
			dir := filepath.Join(root, "data", "__cluster_metadata-0")
			l := storagetest.OpenGolden(t, filepath.Dir(dir), filepath.Base(dir), storagetest.GoldenConfigs(t, name), nil)
			if l.EndOffset() < 100 {
				t.Errorf("it ends at %d", l.EndOffset())
			}
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			storagetest.WantSums(t, root, dir, storagetest.GoldenFiles(t, name, "files.txt"), func(n string) bool {
				return strings.HasSuffix(n, logfile.DeletedSuffix) || strings.HasSuffix(n, logfile.SnapshotSuffix)
			})
		})
	}
}

// What a kill left is recovered to the same bytes as Kafka recovers it to.
func TestGoldenRecovered(t *testing.T) {
	// Where we differ from Kafka on purpose: it empties a segment for one batch of earlier offsets.
	// three-2 lost its partition.metadata, which the manager judges; v1-compacted-0 was compacted before Kafka stopped.
	differs := map[string]bool{"plain-torn/out-of-order-0": true, "plain-torn/three-2": true, "old-formats/v1-compacted-0": true}
	for _, name := range []string{"plain-killed", "plain-torn", "old-formats"} {
		t.Run(name, func(t *testing.T) {
			root := golden.Unpack(t, name)
			cfg, want := storagetest.GoldenConfigs(t, name), storagetest.GoldenFiles(t, name, "recovered", "files.txt")
			for _, dir := range storagetest.PartitionDirs(t, root) {
				base := filepath.Base(dir)
				if base == "__cluster_metadata-0" || differs[name+"/"+base] {
					continue
				}
				wrongEpoch := base == "from-none-0" && name == "plain-torn" // one batch claims leader epoch 4096
				t.Run(base, func(t *testing.T) {
					l := storagetest.OpenGolden(t, filepath.Dir(dir), base, cfg, nil)
					for _, e := range []storage.Epoch{0, 2} { // the epoch before the kill is led on until the next is elected
						if err := l.AssignEpoch(e); err != nil {
							t.Fatal(err)
						}
					}
					if damage, err := scrub.Verify(t.Context(), l, nil); len(damage) > 0 != wrongEpoch || err != nil {
						t.Errorf("scrub: %v, %v", damage, err)
					}
					// A leader epoch without records is in Kafka's file, and would not be in ours (decision 2): write it all the same.
					if err := l.SaveAllEpochs(); err != nil {
						t.Fatal(err)
					}
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
					storagetest.WantSums(t, root, dir, want, func(n string) bool {
						// Kafka lost the line of the first leader epoch here, which our file has still.
						return n == ".hidden" || wrongEpoch && n == logfile.LeaderEpochs
					})
				})
			}
		})
	}
}

// One batch whose offsets lie before those of its predecessor costs that batch alone.
func TestGoldenOutOfOrderBatch(t *testing.T) {
	root := golden.Unpack(t, "plain-torn")
	l := storagetest.OpenGolden(t, filepath.Join(root, "data"), "out-of-order-0", storagetest.GoldenConfigs(t, "plain-torn"), nil)
	defer l.Close()
	if l.EndOffset() != 18 {
		t.Errorf("the log ends at %d, want 18", l.EndOffset())
	}
}
