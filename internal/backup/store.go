package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

// The objects of a run are backups/ID/NAME, and its packs data/ID/NUMBER.
const (
	runsDir, packsDir = "backups", "data"

	startedName    = "started"
	progressPrefix = "progress-"
	manifestName   = "manifest"
	doneName       = "done"
)

// A Store holds the backups of one cluster.
type Store struct{ objectstore.Lister }

// Open returns the store of an s3:// or file:// URL, without contacting it.
func Open(url string) (Store, error) {
	s, err := objectstore.Open(url, privateFiles{vfs.OS()})
	if err != nil {
		return Store{}, err
	}
	return Store{objectstore.Retrying(s.(objectstore.Lister))}, nil
}

// privateFiles creates files and directories that only their owner can read, since a backup holds records and credentials.
type privateFiles struct{ vfs.FS }

func (f privateFiles) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	return f.FS.OpenFile(name, flag, perm&0o700)
}

func (f privateFiles) MkdirAll(name string, perm fs.FileMode) error {
	return f.FS.MkdirAll(name, perm&0o700)
}

func runKey(id, name string) string { return runsDir + "/" + id + "/" + name }
func packKey(name string) string    { return packsDir + "/" + name }

// A run is the listed objects of one execution of Create, without its packs.
type run struct {
	id      string
	objects map[string]objectstore.Object // by name
}

func (r *run) has(name string) bool {
	_, ok := r.objects[name]
	return ok
}

// A run without a "started" object is neither finished nor unfinished: prune is removing it. keeps I1
func (r *run) finished() bool   { return r.has(startedName) && r.has(doneName) }
func (r *run) unfinished() bool { return r.has(startedName) && !r.has(doneName) }

// runs lists the runs, oldest first. It lists the store as often as listings says, and returns the union.
func (s Store) runs(ctx context.Context, listings int) ([]*run, error) {
	byID := map[string]*run{}
	for range listings {
		objects, err := s.List(ctx, runsDir)
		if err != nil {
			return nil, err
		}
		for _, o := range objects {
			id, name, _ := strings.Cut(strings.TrimPrefix(o.Key, runsDir+"/"), "/")
			if !idPattern().MatchString(id) { // the object does not belong to a backup
				continue
			}
			if byID[id] == nil {
				byID[id] = &run{id, map[string]objectstore.Object{}}
			}
			byID[id].objects[name] = o
		}
	}
	return slices.SortedFunc(maps.Values(byID), func(a, b *run) int { return cmp.Compare(a.id, b.id) }), nil
}

// packs lists the packs by name.
func (s Store) packs(ctx context.Context) (map[string]objectstore.Object, error) {
	objects, err := s.List(ctx, packsDir)
	packs := map[string]objectstore.Object{}
	for _, o := range objects {
		if name := strings.TrimPrefix(o.Key, packsDir+"/"); packPattern().MatchString(name) {
			packs[name] = o
		}
	}
	return packs, err
}

func damaged(format string, args ...any) error {
	return objectstore.DamagedError{Err: fmt.Errorf(format, args...)}
}

// object reads a whole object of a run.
func (s Store) object(ctx context.Context, r *run, name string) ([]byte, error) {
	size := r.objects[name].Size
	if size == 0 || size > manifestBytesMax {
		return nil, damaged("%s is missing, empty or too large", runKey(r.id, name))
	}
	content := make([]byte, size)
	return content, s.Read(ctx, runKey(r.id, name), 0, content)
}

// manifest reads a run's manifest or progress object. If that is missing or corrupt, the error is an objectstore.DamagedError.
func (s Store) manifest(ctx context.Context, r *run, name string) (*Manifest, error) {
	content, err := s.object(ctx, r, name)
	if err != nil {
		return nil, err
	}
	m, err := parseManifest(content)
	switch {
	case errors.Is(err, errNewer):
		return nil, fmt.Errorf("backup %s: %w", r.id, err)
	case err != nil:
		return nil, damaged("%s is corrupt: %w", runKey(r.id, name), err)
	case m.ID != r.id:
		return nil, damaged("%s is that of backup %s", runKey(r.id, name), m.ID)
	}
	return m, nil
}

// Load returns the manifest of the finished backup with the given id, or of the newest one if id is empty.
func (s Store) Load(ctx context.Context, id string) (*Manifest, error) {
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return nil, err
	}
	for _, r := range slices.Backward(runs) {
		if r.id == id && r.unfinished() {
			return nil, damaged("backup %s is unfinished", id)
		}
		if r.finished() && (id == "" || r.id == id) {
			return s.manifest(ctx, r, manifestName)
		}
	}
	if id == "" {
		return nil, damaged("the store has no finished backup: check the URL")
	}
	return nil, damaged("the store has no backup %q: see quire backup list", id)
}

// checkPacks fails unless a listing of the store has all packs of the manifest, with the right sizes.
func (m *Manifest) checkPacks(listed map[string]objectstore.Object) error {
	for _, p := range m.Packs {
		if err := p.checkListed(listed); err != nil {
			return err
		}
	}
	return nil
}

func (p Pack) checkListed(listed map[string]objectstore.Object) error {
	o, ok := listed[p.Name]
	if !ok {
		return damaged("%s is missing", packKey(p.Name))
	}
	if o.Size != p.Size {
		return damaged("%s has %d bytes instead of %d", packKey(p.Name), o.Size, p.Size)
	}
	return nil
}

// The states of a Summary.
const (
	Good       = "good" // finished, and all its objects exist; only Verify checks their content
	Unfinished = "unfinished"
	Damaged    = "damaged"
	Newer      = "newer-format"
)

// A Summary is a line of the list of backups.
type Summary struct {
	ID      string         `json:"id"`
	State   string         `json:"state"`
	Problem string         `json:"problem,omitempty"`
	Time    time.Time      `json:"time"` // the backup's point, or for a run without a manifest its last write
	Point   Point          `json:"point,omitempty"`
	Topics  int            `json:"topics"`
	Groups  int            `json:"groups"`
	Bytes   int64          `json:"bytes"`
	Loss    *MissingTopics `json:"loss,omitempty"`
}

// Backups lists the backups, oldest first.
func (s Store) Backups(ctx context.Context) ([]Summary, error) {
	runs, err := s.runs(ctx, 1)
	if err != nil {
		return nil, err
	}
	packs, err := s.packs(ctx) // listed after the runs, so that the listing has all packs of the finished runs
	if err != nil {
		return nil, err
	}
	written := map[string]time.Time{}
	noteWrite := func(id string, o objectstore.Object) {
		if o.Modified.After(written[id]) {
			written[id] = o.Modified
		}
	}
	for name, o := range packs {
		noteWrite(packOwner(name), o)
	}
	all := []Summary{}
	var losses lossFinder
	for _, r := range runs {
		for _, o := range r.objects {
			noteWrite(r.id, o)
		}
		b := Summary{ID: r.id, State: Unfinished, Time: written[r.id].UTC()}
		if r.finished() {
			m, err := s.manifest(ctx, r, manifestName)
			if err == nil {
				b = Summary{
					ID: r.id, State: Good, Time: m.Time, Point: m.Point, Topics: len(m.Topics), Groups: len(m.Groups), Bytes: m.Bytes(),
				}
				err = m.checkPacks(packs)
			}
			switch {
			case errors.Is(err, errNewer):
				b.State, b.Problem = Newer, errNewer.Error()
			case objectstore.Damaged(err):
				b.State, b.Problem = Damaged, err.Error()
			case err != nil:
				return nil, err
			default:
				b.Loss = losses.next(m)
			}
		}
		if r.has(startedName) {
			all = append(all, b)
		}
	}
	return all, nil
}

// packOwner returns the id of the run that wrote a pack.
func packOwner(name string) string {
	id, _, _ := strings.Cut(name, "/")
	return id
}
