package logdir

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A Leftover is a directory that has records of a partition and is not its log: a -delete, -future or -stray directory.
type Leftover struct {
	Partition int32
	Dir       *logfile.Dir
}

// Leftovers removes the -delete directories of a topic without their delay, and lists what is left. The error names the log
// directories that could not be searched.
func (m *Manager) Leftovers(topic string) (all []Leftover, _ error) {
	// A directory's name may hold only the start of a long topic name.
	const shortenedMin = 200
	ofTopic := func(name string) (int32, bool) {
		tp, kind, ok := logfile.ParseDirName(name)
		return tp.Partition, ok && kind != logfile.DirLive && (tp.Topic == topic || len(tp.Topic) >= shortenedMin && strings.HasPrefix(topic, tp.Topic))
	}
	var errs []error
	for _, r := range m.remover.take(func(r removal) bool { _, ok := ofTopic(r.name); return ok }) {
		errs = append(errs, r.do(m))
	}
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if err := d.offline(); err != nil {
			errs = append(errs, fmt.Errorf("the log directory %s is offline: %w", d.path, err))
			continue
		}
		entries, err := m.o.FS.ReadDir(d.path)
		errs = append(errs, err)
		for _, e := range entries {
			if partition, ok := ofTopic(e.Name()); ok {
				all = append(all, Leftover{partition, logfile.NewDir(m.o.FS, path.Join(d.path, e.Name()))})
			}
		}
	}
	return all, errors.Join(errs...)
}
