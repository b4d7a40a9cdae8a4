package verify

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/command/logfile"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logdir"
	partitionfile "github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

const verifyAbout = `Checks every batch, index and checkpoint in log directories, or in one partition's directory, without changing them.
Reports the first bad byte of each damaged file. Stop the node first.
It also checks a journal that is waiting, with records that the segments may lack. An intact one is no damage.
Exit code: 0 intact, 1 damaged, 2 the directory could not be read.`

// Command is `quire verify`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "verify DIR...",
		Short:             "check a log directory for corruption",
		Long:              verifyAbout,
		Example:           "  quire verify data",
		Args:              command.ArgsOr(cobra.MinimumNArgs(1), "expected a directory"),
		ValidArgsFunction: command.CompleteFiles,
	}
	c.RunE = func(_ *cobra.Command, dirs []string) error {
		v := &verifier{out: env.Stdout, bar: command.NewProgress(env.Stderr)}
		for _, dir := range dirs {
			if err := v.plan(dir); err != nil {
				fmt.Fprintf(env.Stderr, "quire verify: %v\n", err)
				v.close()
				return command.Exit(command.ExitUsage)
			}
		}
		defer v.close()
		for _, job := range v.jobs {
			job()
		}
		v.bar.Clear()
		fmt.Fprintf(env.Stdout, "%s, %s, %s, %s in %s: ",
			command.Count(v.partitions, "partition"), command.Count(v.segments, "segment"), command.Count(v.batches, "batch"),
			command.Count(v.records, "record"), units.FormatSize(v.bar.Done))
		if v.damaged > 0 {
			fmt.Fprintf(env.Stdout, "%s damaged\n", command.Count(v.damaged, "file"))
			if v.journalWaiting {
				fmt.Fprintln(env.Stdout,
					"A start replays the journal, and repairs what a crash has cut short. Verify again after a clean stop.")
			}
			return command.Exit(command.ExitFailure)
		}
		if v.journalWaiting {
			fmt.Fprintln(env.Stdout, "no damage, but a journal is waiting")
		} else {
			fmt.Fprintln(env.Stdout, "all good")
		}
		return nil
	}
	return c
}

// A verifier reads data directories. It plans first, so that it knows how much there is to read.
type verifier struct {
	out   io.Writer
	bar   *command.Progress
	jobs  []func() // in order
	locks []io.Closer

	logDirs        []os.FileInfo // those that were entered
	journalWaiting bool

	partitions, segments, batches, records, damaged int64

	reader record.Reader
	buf    []byte // the current batch
}

func (v *verifier) close() {
	for _, l := range v.locks {
		l.Close()
	}
}

// bad reports a file's first bad byte, or a fault of the whole file if pos < 0.
func (v *verifier) bad(file string, pos int64, why string) {
	v.bar.Clear()
	v.damaged++
	if pos >= 0 {
		fmt.Fprintf(v.out, "%s: byte %d: %s\n", file, pos, why)
	} else {
		fmt.Fprintf(v.out, "%s: %s\n", file, why)
	}
}

// plan locks a directory and lists the files to read. An error means that the directory cannot be checked.
func (v *verifier) plan(dir string) error {
	entries, err := vfs.OS().ReadDir(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(entries, func(e os.DirEntry) bool {
		return filepath.Ext(e.Name()) == ".log" || e.Name() == partitionfile.SegmentList
	}) {
		if err := v.enter(filepath.Join(dir, "..")); err != nil {
			return err
		}
		return v.planPartition(dir)
	}
	if _, formatted, err := logdir.Formatted(vfs.OS(), dir); err == nil && !formatted &&
		!slices.ContainsFunc(entries, func(e os.DirEntry) bool {
			partition, _ := logdir.PartitionDirectory(e.Name())
			return e.IsDir() && partition
		}) {
		return fmt.Errorf("%s is neither a log directory (it has no meta.properties and no partitions) nor a partition directory", dir)
	}
	if err := v.enter(dir); err != nil {
		return err
	}
	v.jobs = append(v.jobs, func() {
		if err := logdir.CheckMeta(vfs.OS(), dir); err != nil {
			v.bad(filepath.Join(dir, "meta.properties"), -1, err.Error())
		}
	})
	for _, e := range entries {
		name := filepath.Join(dir, e.Name())
		partition, deleted := logdir.PartitionDirectory(e.Name())
		switch {
		case e.IsDir() && partition && !deleted:
			if err := v.planPartition(name); err != nil {
				return err
			}
		case e.IsDir():
		default:
			v.planFile(name, e)
		}
	}
	return nil
}

// enter locks a log directory and looks for its journal, once for all partitions that are named in it.
func (v *verifier) enter(dir string) error {
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(v.logDirs, func(entered os.FileInfo) bool { return os.SameFile(entered, info) }) {
		return nil
	}
	v.logDirs = append(v.logDirs, info)
	if err := v.lock(dir); err != nil {
		return err
	}
	waiting, err := journal.Waiting(vfs.OS(), dir)
	switch {
	case err != nil: // a partition may be readable although its parent is not
		fmt.Fprintf(v.out, "%s: could not look for a journal: %v\n", dir, err)
	case waiting:
		v.journalWaiting = true
		fmt.Fprintf(v.out, "%s: a journal is waiting: %s\n", dir, serverconfig.JournalAdvice)
		return v.checkJournal(dir)
	}
	return nil
}

func (v *verifier) checkJournal(dir string) error {
	damage, err := journal.Check(vfs.OS(), dir)
	if damage != nil {
		v.bad(dir, -1, fmt.Sprintf("the journal may have lost acknowledged records: %v", damage))
	}
	return err
}

// lock keeps nodes out of a directory that a node has used before.
func (v *verifier) lock(dir string) error {
	name := filepath.Join(dir, ".lock")
	if _, err := os.Stat(name); err != nil {
		return nil // no node has used it, and creating a lock file would change it
	}
	l, err := vfs.OS().Lock(name)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return fmt.Errorf("%s is in use by a node, which changes it while it is read: stop the node first", dir)
	case err == nil:
		v.locks = append(v.locks, l)
	}
	return nil // a directory that may not be written to is read without the lock
}

// planFile lists a file that is neither log nor index.
func (v *verifier) planFile(name string, e os.DirEntry) {
	info, err := e.Info()
	switch {
	case err != nil:
		v.jobs = append(v.jobs, func() { v.bad(name, -1, err.Error()) })
	case filepath.Ext(name) == ".checkpoint":
		v.bar.Total += info.Size()
		v.jobs = append(v.jobs, func() { v.snapshotOfMetadata(name) })
	case filepath.Ext(name) == ".snapshot":
		v.bar.Total += info.Size()
		v.jobs = append(v.jobs, func() { v.producers(name) })
	case e.Name() == "quorum-state":
		v.jobs = append(v.jobs, func() { v.quorumState(name) })
	default:
		v.jobs = append(v.jobs, func() {
			if known, err := logdir.CheckTextFile(vfs.OS(), name); known && err != nil {
				v.bad(name, -1, command.TrimFileName(err, name))
			}
		})
	}
}

// planPartition lists the segments of a partition, in order, and its other files.
func (v *verifier) planPartition(dir string) error {
	inventory, err := partitionfile.TakeInventory(partitionfile.NewDir(vfs.OS(), dir))
	if errors.As(err, new(*fs.PathError)) {
		return err
	}
	if err != nil { // a broken link, for which a start takes the partition offline
		v.jobs = append(v.jobs, func() { v.bad(dir, -1, err.Error()) })
		return nil
	}
	faults := inventory.Faults()
	if inventory.ListFault != nil {
		faults = append(faults, partitionfile.FileFault{Name: partitionfile.SegmentList, Err: inventory.ListFault})
	}
	if tp, _, named := partitionfile.ParseDirName(filepath.Base(dir)); named {
		for _, mark := range partitionfile.PartitionMarks(inventory.Entries) {
			if mark.Partition != tp.Partition {
				misplaced := fmt.Errorf("the directory holds the log of partition %d", mark.Partition)
				faults = append(faults, partitionfile.FileFault{Name: mark.Name(), Err: misplaced})
			}
		}
	}
	for _, f := range faults {
		v.jobs = append(v.jobs, func() { v.bad(filepath.Join(dir, f.Name), -1, f.Err.Error()) })
	}
	p := &verifiedPartition{v: v, dir: dir, end: -1}
	p.txns.LogStart, _ = logdir.CheckpointedLogStart(vfs.OS(), dir) // planFile reports a bad checkpoint
	p.epochs = newEpochCheck(dir, p.txns.LogStart)
	v.partitions++
	for _, e := range inventory.Entries {
		name := filepath.Join(dir, e.Name())
		switch filepath.Ext(name) {
		case ".log":
			info, err := e.Info()
			if err != nil {
				return err
			}
			v.bar.Total += info.Size()
			p.logs = append(p.logs, name)
			v.jobs = append(v.jobs, func() { p.segment(name) })
		case ".index", ".timeindex", ".txnindex":
			log := strings.TrimSuffix(name, filepath.Ext(name)) + ".log"
			reported := slices.ContainsFunc(faults, func(f partitionfile.FileFault) bool { return f.Name == filepath.Base(log) })
			if !exists(log) && !reported {
				v.jobs = append(v.jobs, func() { v.bad(name, -1, "its segment's "+filepath.Base(log)+" is missing") })
			}
		default:
			if !e.IsDir() {
				v.planFile(name, e)
			}
		}
	}
	return nil
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// producers reads a .snapshot of producers.
func (v *verifier) producers(name string) {
	f, size, err := openFile(name)
	if err != nil {
		v.bad(name, -1, err.Error())
		return
	}
	defer f.Close()
	v.bar.Add(size, name)
	if size > logfile.SnapshotBytesMax {
		v.bad(name, logfile.SnapshotBytesMax, "too large for a producer snapshot")
		return
	}
	b, err := io.ReadAll(io.LimitReader(f, size))
	if err == nil {
		_, err = producer.ParseSnapshot(b)
	}
	if err != nil {
		v.bad(name, 0, err.Error())
	}
}

// snapshotOfMetadata reads a .checkpoint: a snapshot of the metadata log, or the bootstrap metadata.
func (v *verifier) snapshotOfMetadata(name string) {
	f, size, err := openFile(name)
	if err != nil {
		v.bad(name, -1, err.Error())
		return
	}
	defer f.Close()
	w := &verifiedLog{v: v, f: f, name: name, size: size, end: 0}
	w.walk(func(*logfile.Header) {})
}

// quorumStateMax bounds what is read of a quorum-state, a line of JSON.
const quorumStateMax = 1 << 20

func (v *verifier) quorumState(name string) {
	f, _, err := openFile(name)
	if err != nil {
		v.bad(name, -1, err.Error())
		return
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, quorumStateMax))
	if err != nil {
		v.bad(name, -1, err.Error())
		return
	}
	var state map[string]any
	var syntax *json.SyntaxError
	switch err := json.Unmarshal(b, &state); {
	case errors.As(err, &syntax):
		v.bad(name, syntax.Offset, err.Error())
	case err != nil:
		v.bad(name, 0, err.Error())
	}
}

// openFile opens a file for reading, and returns its size.
func openFile(name string) (*os.File, int64, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && info.IsDir() {
		err = &fs.PathError{Op: "open", Path: name, Err: syscall.EISDIR}
	}
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}
