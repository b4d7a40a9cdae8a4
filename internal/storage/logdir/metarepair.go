package logdir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"log/slog"
	"maps"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// This file repairs the two files that say whose records a directory holds.

// metaCopyFile is the meta.properties of the last start, after a line with its CRC-32 in hexadecimal.
const metaCopyFile = ".quire-meta-copy"

// ErrMetaDamaged marks an error about a meta.properties that is missing or malformed. Its text is the first remedy.
var ErrMetaDamaged = errors.New("if meta.properties is damaged, restore it from a backup")

// RepairCommand is the command line that repairs the directories of a node.
func RepairCommand(dirs ...string) string {
	command := "quire repair"
	for _, dir := range dirs {
		command += " " + textfile.ShellQuote(dir)
	}
	return command
}

func withChecksum(content []byte) []byte {
	return append(fmt.Appendf(nil, "#%08x\n", crc32.ChecksumIEEE(content)), content...)
}

// readMetaCopy returns nil if there is no intact copy.
func readMetaCopy(fsys vfs.FS, dir string) []byte {
	stored, err := logfile.ReadAtMost(fsys, path.Join(dir, metaCopyFile), 2*metaBytesMax)
	_, content, _ := bytes.Cut(stored, []byte("\n"))
	if err != nil || !bytes.Equal(stored, withChecksum(content)) {
		return nil
	}
	return content
}

// copyMetas brings the copies up to date, after the start has accepted the originals.
func (ds *dirSet) copyMetas() {
	for _, d := range ds.dirs {
		if d.offline() != nil {
			continue
		}
		content, err := vfs.ReadFile(d.fs, path.Join(d.path, metaFile))
		if err == nil && !bytes.Equal(content, readMetaCopy(d.fs, d.path)) {
			err = vfs.WriteFile(d.fs, path.Join(d.path, metaCopyFile), withChecksum(content))
		}
		if err != nil {
			ds.log.Warn("cannot keep a copy of meta.properties", "directory", d.path, "error", err)
		}
	}
}

// RestoreMetas restores each damaged meta.properties from its copy, if the directory holds a log. Without one, a missing file
// means that an operator wants the directory formatted again. What cannot be read is left to the start.
func RestoreMetas(fsys vfs.FS, dirs []string, log *slog.Logger) error {
	for _, dir := range dirs {
		copied := metaReplacement(fsys, dir)
		if copied == nil {
			continue
		}
		held, err := LockDirs(fsys, []string{dir})
		if err != nil {
			return err
		}
		if err := errors.Join(restoreMeta(fsys, dir, copied, log), held.Close()); err != nil {
			return err
		}
	}
	return nil
}

// metaReplacement returns the copy of a directory's meta.properties if that file is to be restored from it, and otherwise nil.
func metaReplacement(fsys vfs.FS, dir string) []byte {
	copied := readMetaCopy(fsys, dir)
	if copied == nil {
		return nil
	}
	content, err := logfile.ReadAtMost(fsys, path.Join(dir, metaFile), metaBytesMax+1)
	unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if unreadable || !isDamagedMeta(content, copied) || !holdsLog(fsys, dir) {
		return nil
	}
	return copied
}

func restoreMeta(fsys vfs.FS, dir string, copied []byte, log *slog.Logger) error {
	if err := vfs.WriteFile(fsys, path.Join(dir, metaFile), copied); err != nil {
		return dirErrorf(dir, "restoring %s from %s: %w", metaFile, metaCopyFile, err)
	}
	log.Warn("meta.properties was missing or damaged, and is restored from its copy", "directory", dir)
	return nil
}

// ownMetaReplacement is metaReplacement, if the copy shows that the volume is the one with that directory id.
func (d *dataDir) ownMetaReplacement(id kmeta.UUID) []byte {
	copied := metaReplacement(d.fs, d.path)
	if meta, err := parseMeta(copied); err != nil || meta.DirectoryID != id {
		return nil
	}
	return copied
}

// restoreMeta restores a meta.properties that was damaged while the node ran.
func (d *dataDir) restoreMeta() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if copied := d.ownMetaReplacement(d.meta.DirectoryID); copied != nil {
		return restoreMeta(d.fs, d.path, copied, d.log)
	}
	return nil
}

// CheckMeta returns what is wrong with the meta.properties of a log directory, or nil. Copies of partitions need no such file.
func CheckMeta(fsys vfs.FS, dir string) error {
	if metaReplacement(fsys, dir) != nil {
		return errors.New("it is missing or damaged; the node restores it from its copy when it starts")
	}
	meta, exists, err := Formatted(fsys, dir)
	if err != nil {
		return err
	}
	_, err = fsys.Stat(path.Join(dir, storage.MetadataPartition.String()))
	holdsMetadataLog := err == nil
	if meta == (Meta{NodeID: -1}) || (!exists && holdsMetadataLog) {
		return fmt.Errorf("it is missing or has no id; %w", ErrMetaDamaged)
	}
	return nil
}

// isDamagedMeta tells damage from an operator's edit, which leaves a valid file. The only edit of a single byte is that of the node id.
func isDamagedMeta(content, copied []byte) bool {
	was, err := parseMeta(copied)
	if err != nil || bytes.Equal(content, copied) {
		return false
	}
	is, err := parseMeta(content)
	if errors.Is(err, errMetaVersion) && len(content) >= len(copied) { // a later release may have written it
		return false
	}
	if err != nil || (is.ClusterID == "" && was.ClusterID != "") {
		return true
	}
	if len(content) != len(copied) {
		cutInsideLine := bytes.HasPrefix(copied, content) && !bytes.HasSuffix(content, []byte("\n"))
		return cutInsideLine && is != was
	}
	differing := 0
	for i := range content {
		if content[i] != copied[i] {
			differing++
		}
	}
	newNodeID := is.NodeID != was.NodeID && is.NodeID >= 0
	return differing == 1 && !newNodeID
}

func holdsLog(fsys vfs.FS, dir string) bool {
	entries, _ := fsys.ReadDir(dir)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		_, _, ok := logfile.ParseDirName(e.Name())
		return ok
	})
}

// ReplaceMeta writes a directory's meta.properties, whatever is there. The node must be stopped.
func ReplaceMeta(fsys vfs.FS, dir string, meta Meta) error { return writeMeta(fsys, dir, meta) }

// replaceUnidentified sets a directory aside whose partition.metadata is damaged, so that the partition is copied again. Its name is
// no proof, since the topic may have been deleted and created again. If no other broker leads, it may be the best copy, and stays.
func (m *Manager) replaceUnidentified(d *dataDir, f foundDir, damage error) error {
	if m.owner.Load().LedElsewhere(f.tp) {
		guard.LogCorrupt.Warn(m.log, "a partition's directory has no topic id, so the partition is copied from its leader", "error", damage)
		return m.makeStray(d, f, kmeta.UUID{})
	}
	command := RepairCommand(slices.Compact([]string{d.path, m.metadataDir.path})...)
	return fmt.Errorf("%w; unless another broker can lead the partition, stop the node, and run `%s`", damage, command)
}

// needsCopy reports whether a log cannot be opened for a cause that lies in its own files, and that a new copy would not have.
func (f failedLog) needsCopy() bool {
	return errors.Is(f.err, storage.ErrPartitionMetadata) || errors.Is(f.err, fs.ErrPermission)
}

// replaceUnusable sets aside the directories of such logs, once another broker leads. It reports whether it did.
func (m *Manager) replaceUnusable() (replaced bool) {
	m.mu.RLock()
	failed := maps.Clone(m.failed)
	m.mu.RUnlock()
	for tp, f := range failed {
		if f.needsCopy() && f.dir.offline() == nil && m.owner.Load().LedElsewhere(tp) {
			replaced = m.setAsideUnusable(tp) || replaced
		}
	}
	return replaced
}

func (m *Manager) setAsideUnusable(tp TopicPartition) bool {
	stripe := m.stripe(tp)
	stripe.Lock()
	defer stripe.Unlock()
	_, failed, closed := m.lookup(tp)
	if closed || !failed.needsCopy() {
		return false
	}
	m.replayFailedStray(failed.dir, tp)
	cause := fmt.Sprintf("it cannot be opened, so the partition is copied from its leader: %v", failed.err)
	if err := m.renameToStray(failed.dir, foundDir{failed.name, tp}, tp, cause); err != nil {
		m.log.Error("cannot set aside the directory of a log that cannot be opened", "partition", tp.String(), "error", err)
		return false
	}
	if j := failed.dir.journal.Load(); j != nil {
		j.Forget(tp)
	}
	m.dropFailed(tp)
	failed.dir.forget(tp)
	return true
}
