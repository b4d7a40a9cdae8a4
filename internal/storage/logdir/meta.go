package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"time"
	"unicode/utf16"

	"github.com/magiconair/properties"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A meta.properties identifies the owner of a log directory. It has the format of java.util.Properties: ISO 8859-1,
// with an empty comment and the date before the entries, which are in any order.
//
//	#
//	#Sun Nov 29 23:38:36 UTC 2026
//	node.id=1
//	directory.id=q3m50kqSMHwUPbClsFOycw
//	version=1
//	cluster.id=Z29sZGVuLWNsdXN0ZXItMQ
//
// Version 0, or no version, is from ZooKeeper mode. It has broker.id for node.id, and may lack cluster.id and
// directory.id.
const (
	metaFile        = "meta.properties"
	metaBytesMax    = 64 << 10
	bootstrapFile   = "bootstrap.checkpoint"
	metaDateLayout  = "Mon Jan 02 15:04:05 MST 2006"
	keyVersion      = "version"
	keyClusterID    = "cluster.id"
	keyNodeID       = "node.id"
	keyBrokerID     = "broker.id"
	keyDirectoryID  = "directory.id"
	formatHint      = "have you run `kafka-storage.sh` to format the directory?"
	movedDataAdvice = "if you moved your data, make sure that the configured node id matches; " +
		"a new node needs new directories"
	wrongClusterHint = "check log.dirs, metadata.log.dir and the mounted volumes"
)

var errMetaVersion = errors.New("unknown version")

var metaLoader = properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}

// A Meta is the content of meta.properties.
type Meta struct {
	ClusterID   string // "" if a version 0 file has none
	NodeID      int32  // -1 if a version 0 file has none
	DirectoryID kmeta.UUID
}

// A DirError says what is wrong with a data directory, and what to do.
type DirError struct {
	Dir string
	Err error
}

func (e *DirError) Error() string { return fmt.Sprintf("%s: %v", e.Dir, e.Err) }

func (e *DirError) Unwrap() error { return e.Err }

func dirErrorf(dir, format string, args ...any) error {
	return &DirError{dir, fmt.Errorf(format, args...)}
}

// Formatted reports whether dir has a meta.properties, and reads it. A directory that does not exist is not formatted.
func Formatted(fsys vfs.FS, dir string) (Meta, bool, error) {
	b, err := logfile.ReadAtMost(fsys, path.Join(dir, metaFile), metaBytesMax+1)
	if errors.Is(err, fs.ErrNotExist) {
		return Meta{}, false, nil
	}
	if err != nil {
		return Meta{}, false, err
	}
	meta, err := parseMeta(b)
	if err != nil {
		return Meta{}, true, dirErrorf(dir, "%s: %w; %w", metaFile, err, ErrMetaDamaged)
	}
	return meta, true, nil
}

func parseMeta(b []byte) (Meta, error) {
	if len(b) > metaBytesMax {
		return Meta{}, fmt.Errorf("more than %d bytes", metaBytesMax)
	}
	props, err := metaLoader.LoadBytes(b)
	if err != nil {
		return Meta{}, err
	}
	meta := Meta{NodeID: -1}
	nodeKey, needed := keyNodeID, true
	switch version := props.GetString(keyVersion, "0"); version {
	case "1":
	case "0":
		nodeKey, needed = keyBrokerID, false
	default:
		return Meta{}, fmt.Errorf("%w %.40q", errMetaVersion, version)
	}
	get := func(key string) (string, bool, error) {
		v, ok := props.Get(key)
		if !ok && needed {
			return "", false, fmt.Errorf("%s is missing", key)
		}
		return v, ok, nil
	}
	if meta.ClusterID, _, err = get(keyClusterID); err != nil {
		return Meta{}, err
	}
	node, ok, err := get(nodeKey)
	if err != nil {
		return Meta{}, err
	}
	if ok {
		n, err := strconv.ParseInt(node, 10, 32)
		if err != nil || n < 0 && needed || n < -1 {
			return Meta{}, fmt.Errorf("%s is %.40q, want a number from 0 to 2147483647", nodeKey, node)
		}
		meta.NodeID = int32(n)
	}
	if id, ok := props.Get(keyDirectoryID); ok {
		if meta.DirectoryID, err = kmeta.ParseUUID(id); err != nil {
			return Meta{}, fmt.Errorf("%s: %w", keyDirectoryID, err)
		}
		if meta.DirectoryID.IsReserved() {
			return Meta{}, fmt.Errorf("%s %v is a reserved id: remove the line, and the next start generates a new one",
				keyDirectoryID, meta.DirectoryID)
		}
	}
	return meta, nil
}

func appendMeta(b []byte, meta Meta, now time.Time) []byte {
	b = append(b, "#\n#"...)
	b = now.AppendFormat(b, metaDateLayout)
	b = append(b, '\n')
	for _, kv := range [...]struct{ key, value string }{
		{keyNodeID, strconv.Itoa(int(meta.NodeID))},
		{keyDirectoryID, meta.DirectoryID.String()},
		{keyVersion, "1"},
		{keyClusterID, meta.ClusterID},
	} {
		b = append(b, kv.key...)
		b = append(b, '=')
		b = appendPropertyValue(b, kv.value)
		b = append(b, '\n')
	}
	return b
}

// appendPropertyValue appends a value with the escapes of java.util.Properties.
func appendPropertyValue(b []byte, value string) []byte {
	for i, r := range value {
		switch {
		case r == ' ' && i == 0, r == '\\', r == '=', r == ':', r == '#', r == '!':
			b = append(b, '\\', byte(r))
		case r == '\t':
			b = append(b, `\t`...)
		case r == '\n':
			b = append(b, `\n`...)
		case r == '\r':
			b = append(b, `\r`...)
		case r == '\f':
			b = append(b, `\f`...)
		case r < ' ' || r > '~':
			for _, unit := range utf16.AppendRune(nil, r) {
				b = fmt.Appendf(b, `\u%04X`, unit)
			}
		default:
			b = append(b, byte(r))
		}
	}
	return b
}

func writeMeta(fsys vfs.FS, dir string, meta Meta) error {
	return vfs.WriteFile(fsys, path.Join(dir, metaFile), appendMeta(nil, meta, time.Now()))
}

// Format creates dir if necessary, and durably writes bootstrap.checkpoint, unless bootstrap is empty, and
// meta.properties. meta.properties is last, because it marks the directory as formatted. A zero DirectoryID is replaced
// by a random one. A directory that is already formatted is an fs.ErrExist.
func Format(fsys vfs.FS, dir string, meta Meta, bootstrap []byte) error {
	switch _, done, err := Formatted(fsys, dir); {
	case done:
		return dirErrorf(dir, "is formatted already: %w", errors.Join(fs.ErrExist, err))
	case err != nil:
		return &DirError{dir, err}
	case meta.ClusterID == "":
		return dirErrorf(dir, "cannot be formatted without a cluster id")
	case meta.NodeID < 0:
		return dirErrorf(dir, "cannot be formatted for node id %d", meta.NodeID)
	}
	if meta.DirectoryID == (kmeta.UUID{}) {
		meta.DirectoryID = kmeta.RandomUUID()
	}
	if err := makeDir(fsys, dir); err != nil {
		return &DirError{dir, err}
	}
	if len(bootstrap) > 0 {
		if err := vfs.WriteFile(fsys, path.Join(dir, bootstrapFile), bootstrap); err != nil {
			return &DirError{dir, err}
		}
	}
	if err := writeMeta(fsys, dir, meta); err != nil {
		return &DirError{dir, err}
	}
	return nil
}

// makeDir durably creates dir and its missing parents. It always fsyncs the parent, because whatever created dir may
// not have.
func makeDir(fsys vfs.FS, dir string) error {
	top := path.Dir(dir)
	for top != path.Dir(top) {
		if _, err := fsys.Stat(top); err == nil {
			break
		}
		top = path.Dir(top)
	}
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for d := path.Dir(dir); ; d = path.Dir(d) {
		if err := fsys.SyncDir(d); err != nil {
			return err
		}
		if d == top || d == path.Dir(d) {
			return nil
		}
	}
}

// checkMetas checks the directories' meta.properties against each other and against the configured ids.
func checkMetas(dirs []*dataDir, nodeID int32, clusterID string) (Meta, error) {
	var first *dataDir
	seen := make(map[kmeta.UUID]string)
	for _, d := range dirs {
		if d.offline() != nil {
			continue
		}
		if d.meta.NodeID >= 0 && d.meta.NodeID != nodeID {
			return Meta{}, dirErrorf(d.path, "stored node id %d doesn't match previous node id %d in %s: %s",
				d.meta.NodeID, nodeID, path.Join(d.path, metaFile), movedDataAdvice)
		}
		if d.meta.ClusterID != "" {
			if clusterID == "" {
				clusterID = d.meta.ClusterID
			}
			if d.meta.ClusterID != clusterID {
				return Meta{}, dirErrorf(d.path, "invalid cluster.id in: %s. Expected %s, but read %s%s: %s",
					path.Join(d.path, metaFile), clusterID, d.meta.ClusterID, sourceOfClusterID(dirs, clusterID),
					wrongClusterHint)
			}
		}
		if id := d.meta.DirectoryID; id != (kmeta.UUID{}) {
			if other, twice := seen[id]; twice {
				return Meta{}, dirErrorf(d.path, "duplicate directory ID %v, found in %s too: if one is a copy, "+
					"remove the line directory.id from its %s", id, other, metaFile)
			}
			seen[id] = d.path
		}
		if first == nil {
			first = d
		}
	}
	if clusterID == "" {
		return Meta{}, dirErrorf(first.path, "%s gives no cluster.id, and none is configured: add the line cluster.id=…",
			metaFile)
	}
	return Meta{ClusterID: clusterID, NodeID: nodeID}, nil
}

// sourceOfClusterID names the other side of a conflict of cluster ids, if that is a directory. Either may be the wrong one.
func sourceOfClusterID(dirs []*dataDir, id string) string {
	for _, d := range dirs {
		if d.offline() == nil && d.meta.ClusterID == id {
			return fmt.Sprintf(". The expected id is from %s, so one of the two directories belongs to another cluster",
				path.Join(d.path, metaFile))
		}
	}
	return ""
}

// checkOwner refuses partitions whose meta.properties has no id at all. Kafka reads such a file as version 0, but nothing
// shows whose data this is, and a new directory id would make it look like a replaced disk.
func (d *dataDir) checkOwner() error {
	if d.meta != (Meta{NodeID: -1}) || len(d.found.live) == 0 {
		return nil
	}
	return dirErrorf(d.path, "%s is empty or corrupt, but the directory holds %s; %w", metaFile, d.found.live[0].name, ErrMetaDamaged)
}

// leftByZooKeeper reports whether the directory has a ZooKeeper broker's meta.properties and no metadata log.
// It only chooses the message of a refusal, so what cannot be read counts as no.
func (d *dataDir) leftByZooKeeper() bool {
	if _, err := d.fs.Stat(path.Join(d.path, storage.MetadataPartition.String())); !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	b, err := vfs.ReadFile(d.fs, path.Join(d.path, metaFile))
	if err != nil {
		return false
	}
	props, err := metaLoader.LoadBytes(b)
	return err == nil && props.GetString(keyVersion, "") == "0"
}
