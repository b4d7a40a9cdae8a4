package verify

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/golden"
)

// Of what Kafka wrote and stopped cleanly, every byte is good.
func TestVerifyGoldens(t *testing.T) {
	for _, name := range golden.Names(t) {
		if name == "plain-torn" || name == "plain-killed" {
			continue
		}
		dirs, err := filepath.Glob(filepath.Join(golden.Unpack(t, name), "*", "meta.properties"))
		if err != nil {
			t.Fatal(err)
		}
		for _, meta := range dirs {
			if code, stdout, stderr := clitest.Run(Run, "", filepath.Dir(meta)); code != 0 || !strings.HasSuffix(stdout, ": all good\n") || stderr != "" {
				t.Errorf("%s: code %d\n%s%s", name, code, stdout, stderr)
			}
		}
	}
}

// The first bad byte of each file that was damaged by hand.
func TestVerifyTorn(t *testing.T) {
	dir := filepath.Join(golden.Unpack(t, "plain-torn"), "data")
	code, stdout, _ := clitest.Run(Run, "", dir)
	stdout = strings.ReplaceAll(stdout, dir+"/", "")
	want := `from-gzip-0/00000000000000000000.log: byte 97: the file ends 2130702224 bytes before this batch of 2130706444 does: a torn write, or a bad length (good up to offset 0)
from-lz4-0/00000000000000009999.index: its segment's 00000000000000009999.log is missing
from-snappy-0/00000000000000000777.snapshot: byte 0: crc 48674bc7, want 01020304
idempotent-0/00000000000000000000.log: byte 1127: the file ends 53 bytes before this batch of 83 does: a torn write, or a bad length (good up to offset 30)
load-0/00000000000000000000.log: byte 133091: the file ends 7 bytes before this batch of 1804 does: a torn write, or a bad length (good up to offset 620)
load-1/00000000000000000000.log: byte 134727: zeros where a batch should begin: space that was never written (good up to offset 626)
load-2/00000000000000000000.log: byte 72598: the stored checksum 8d420cfc does not match the batch (good up to offset 352)
load-preallocated-0/00000000000000000000.log: byte 382136: zeros where a batch should begin: space that was never written (good up to offset 1820)
load-zstd-0/00000000000000000000.log: byte 35608: the file ends 241 bytes before this batch of 268 does: a torn write, or a bad length (good up to offset 1940)
out-of-order-0/00000000000000000000.log: byte 1033: the batch begins at offset 3, though the one before it ends at 17 (good up to offset 17)
segments-time-0/00000000000000000108.index: byte 0: it points at position 256, where no batch begins
shapes-0/00000000000000000000.log: byte 146: the stored checksum 81c62c97 does not match the batch (good up to offset 1)
30 partitions, 39 segments, 892 batches, 13901 records in 2.7 MiB: 12 files damaged
`
	if code != command.ExitFailure || stdout != want {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
}

// A byte that changed is found, in the batch that holds it.
func TestVerifyFindsEveryByte(t *testing.T) {
	dir := filepath.Join(golden.Unpack(t, "plain-clean"), "data", "three-2")
	logs, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no logs: %v", err)
	}
	whole, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	const seed = 1
	lot := rand.New(rand.NewPCG(seed, 0))
	for range 50 {
		at := lot.IntN(len(whole))
		// Which batch it is in, by the lengths in the heads.
		from := 0
		for {
			size := 12 + int(uint32(whole[from+8])<<24|uint32(whole[from+9])<<16|uint32(whole[from+10])<<8|uint32(whole[from+11]))
			if at < from+size {
				break
			}
			from += size
		}
		if at-from < 16 {
			continue // no checksum covers offset, length and epoch
		}
		damaged := slices.Clone(whole)
		damaged[at] ^= 1 << lot.IntN(8)
		if err := os.WriteFile(logs[0], damaged, 0o644); err != nil {
			t.Fatal(err)
		}
		code, stdout, _ := clitest.Run(Run, "", dir)
		pos := from
		if at == from+16 {
			pos = at // the magic says what the rest is
		}
		if want := fmt.Sprintf("%s: byte %d: ", logs[0], pos); code != command.ExitFailure || !strings.HasPrefix(stdout, want) && !strings.HasPrefix(stdout, fmt.Sprintf("%s: byte %d: ", logs[0], from)) {
			t.Errorf("seed %d: byte %d changed in the batch at %d: code %d\n%s", seed, at, from, code, stdout)
		}
	}
}

func TestVerifyRefuses(t *testing.T) {
	dir := t.TempDir()
	for _, args := range [][]string{nil, {"--frob", dir}, {filepath.Join(dir, "none")}, {dir}} {
		if code, stdout, stderr := clitest.Run(Run, "", args...); code != command.ExitUsage || stdout != "" || stderr == "" {
			t.Errorf("%v: code %d, printed %q %q", args, code, stdout, stderr)
		}
	}
	if code, stdout, _ := clitest.Run(Run, "", "--help"); code != 0 || !strings.Contains(stdout, "Examples:\n") {
		t.Errorf("help: code %d\n%s", code, stdout)
	}
	// A node's lock keeps it out.
	if err := os.MkdirAll(filepath.Join(dir, "orders-0"), 0o755); err != nil {
		t.Fatal(err)
	}
	if code, stdout, _ := clitest.Run(Run, "", dir); code != 0 || stdout != "1 partition, 0 segments, 0 batches, 0 records in 0 B: all good\n" {
		t.Errorf("an empty partition: code %d\n%s", code, stdout)
	}
	lock, err := vfs.OS().Lock(filepath.Join(dir, ".lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	if code, _, stderr := clitest.Run(Run, "", dir); code != command.ExitUsage || !strings.Contains(stderr, "in use by a node") {
		t.Errorf("locked: code %d\n%s", code, stderr)
	}
}

// verify finds a transaction index that is missing, short or wrong, and its advice repairs it.
func TestVerifyTransactionIndex(t *testing.T) {
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	o := storage.LogOptions{FS: vfs.OS(), Dir: filepath.Join(t.TempDir(), "t-0"), Config: storage.DefaultConfig(), Clean: true}
	l, err := storage.OpenLog(o)
	check(l, err)
	for id := range int64(2) {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = id, 0, 0, record.AttrTransactional
		b.Add(record.Record{Timestamp: time.Now().UnixMilli()})
		batch, err := b.Batch(nil)
		check(batch, err)
		check(l.Append(batch, storage.AppendOptions{}))
		check(l.Append(record.AppendEndTxnMarker(nil, id, 0, false, 0, time.Now().UnixMilli()), storage.AppendOptions{Origin: storage.FromCoordinator}))
	}
	check(nil, errors.Join(l.Roll(), l.Close()))
	stem := filepath.Join(o.Dir, "00000000000000000000")
	good, err := os.ReadFile(stem + ".txnindex")
	check(good, err)
	otherProducer := slices.Clone(good)
	otherProducer[9]++
	cases := [][]byte{nil, good[:len(good)/2], good[len(good)/2:], otherProducer}
	for i, bad := range slices.Repeat(cases, 3) {
		check(nil, os.Remove(stem+".txnindex"))
		if bad != nil {
			check(nil, os.WriteFile(stem+".txnindex", bad, 0o644))
		}
		if code, out, _ := clitest.Run(Run, "", o.Dir); code != 1 || !strings.Contains(out, "remove 00000000000000000000.index") {
			t.Errorf("index %x: exit %d: %s", bad, code, out)
		}
		switch i / len(cases) {
		case 1: // as Kafka or an earlier version leaves the directory
			check(nil, os.Remove(filepath.Join(o.Dir, ".quire-txn-checksums")))
		case 2:
			check(nil, os.Remove(stem+".index"))
		}
		l, err := storage.OpenLog(o)
		check(l, err)
		want := []storage.AbortedTransaction{{ProducerID: 0, FirstOffset: 0}, {ProducerID: 1, FirstOffset: 2}}
		if got, err := l.AbortedTransactions(0, 4); err != nil || !slices.Equal(got, want) {
			t.Errorf("case %d: aborted transactions %v, %v", i, got, err)
		}
		check(nil, l.Close())
		if code, out, _ := clitest.Run(Run, "", o.Dir); code != 0 {
			t.Errorf("after the rebuild: %s", out)
		}
	}
}

func TestVerifyFindsTheDirectoryOfAnotherPartition(t *testing.T) {
	dir := filepath.Join(golden.Unpack(t, "plain-clean"), "data", "shapes-0")
	if err := os.WriteFile(filepath.Join(dir, ".quire-partition-1-0-0"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if code, stdout, _ := clitest.Run(Run, "", dir); code != command.ExitFailure || !strings.Contains(stdout, "the log of partition 1") {
		t.Errorf("code %d, printed\n%s", code, stdout)
	}
}
