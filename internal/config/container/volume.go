package container

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config"
)

// debeziumDir is a default log directory, and perBrokerDirs are where Debezium's and wurstmeister's images keep a broker's data.
const debeziumDir = "/kafka/data"

// besideDataVolume is on a volume at /var/lib/kafka. DataVolume is not, because the image has a volume of its own there.
const besideDataVolume = "/var/lib/kafka/kafka-logs"

var perBrokerDirs = []string{debeziumDir + "/*", "/kafka/kafka-logs*"}

// anonymousVolume matches the source of a volume that the container engine made for a VOLUME of the image.
var anonymousVolume = lazy.Regexp(`/volumes/[0-9a-f]{64}(/_data)?$`)

// readMounts notes which mount points the user asked for, and can outlive the container.
func (c *Config) readMounts() error {
	table, err := os.ReadFile(filepath.Join(c.root, "/proc/self/mountinfo"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c.mounts = map[string]bool{}
	for line := range strings.Lines(string(table)) {
		mount, filesystem, _ := strings.Cut(line, " - ")
		if fields := strings.Fields(mount); len(fields) > 4 {
			const source, target = 3, 4
			scratch := strings.HasPrefix(filesystem, "tmpfs ") && fields[target] == "/tmp"
			c.mounts[fields[target]] = !scratch && !anonymousVolume().MatchString(fields[source])
		}
	}
	return nil
}

// onVolume reports whether the mount that holds dir is one of the user's.
func (c *Config) onVolume(dir string) bool {
	for ; dir != "/"; dir = path.Dir(dir) {
		if named, mounted := c.mounts[dir]; mounted {
			return named
		}
	}
	return false
}

// holdsData also counts a directory that cannot be read or has lost its meta.properties: the node then says what is wrong.
func (c *Config) holdsData(dir string) bool {
	entries, err := os.ReadDir(c.path(dir))
	return errors.Is(err, fs.ErrPermission) || slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "meta.properties" || e.Name() == "__cluster_metadata-0"
	})
}

// logDirs returns the node's log directories, with that of the metadata log.
func (c *Config) logDirs() []string {
	l := config.Layers{Static: config.Complete(c.Effective())}
	if dir := l.Of("metadata.log.dir").Text; dir != "" {
		return append(l.LogDirs(), dir)
	}
	return l.LogDirs()
}

// anchorLogDirs keeps a relative log directory below /, if it exists there. That is the working directory of apache/kafka, and of
// earlier releases of this image. keeps I3
func (c *Config) anchorLogDirs() {
	for _, key := range []string{"log.dirs", "log.dir", "metadata.log.dir"} {
		dirs := config.SplitList(c.Properties[key])
		for i, dir := range dirs {
			if _, err := os.Stat(filepath.Join(c.root, dir)); err == nil && dir != "" && !path.IsAbs(dir) && !c.holdsData(dir) {
				dirs[i] = path.Join("/", dir)
				c.Properties[key] = strings.Join(dirs, ",")
			}
		}
	}
}

// storedID returns the cluster id of the log directories, or "".
func (c *Config) storedID() string {
	for _, dir := range c.logDirs() {
		if id := c.storedMeta(dir)["cluster.id"]; id != "" {
			return id
		}
	}
	return ""
}

// volumes returns the log directories of other images that hold data, and then those that are on an empty volume.
func (c *Config) volumes() (used, empty []string) {
	var dirs []string
	for _, i := range images {
		dirs = append(dirs, i.dataDirs...)
	}
	dirs = append(dirs, debeziumDir, besideDataVolume)
	defaults := len(dirs)
	for _, pattern := range perBrokerDirs {
		found, _ := fs.Glob(os.DirFS(c.root), pattern[1:]) // the patterns are valid
		for _, dir := range found {
			dirs = append(dirs, "/"+dir)
		}
	}
	for i, dir := range dirs {
		inTmp := strings.HasPrefix(dir, "/tmp/") // a volume at /tmp is for the default of apache/kafka
		if c.holdsData(dir) {
			used = append(used, dir)
		} else if i < defaults && (c.mounts[dir] || !inTmp && c.onVolume(dir)) {
			empty = append(empty, dir)
		}
	}
	return used, empty
}

// chooseLogDir returns the log directory of a container that sets none. apache is the default of apache/kafka. keeps I3
func (c *Config) chooseLogDir(apache string) (string, error) {
	used, empty := c.volumes()
	switch _, err := os.Stat(filepath.Join(c.root, DataVolume)); {
	case c.holdsData(apache):
		return apache, nil
	case len(used) > 1:
		return "", fmt.Errorf("%s each hold a node's data: set KAFKA_LOG_DIRS to the one to use", strings.Join(used, " and "))
	case len(used) == 1:
		return used[0], nil
	case c.mounts[apache]:
		return apache, nil
	case len(empty) > 0:
		return empty[0], nil
	case err == nil && !c.onVolume(apache):
		return DataVolume, nil
	}
	return apache, nil
}

// checkEarlierLogDir refuses to start empty in a directory that Bitnami's settings name, if the node has data where a release
// that ignored them put it. keeps I3
func (c *Config) checkEarlierLogDir() error {
	source := cmp.Or(c.sources["log.dirs"], c.sources["log.dir"])
	if !strings.HasPrefix(source, bitnami.prefix) && source != bitnami.settingsFile || slices.ContainsFunc(c.logDirs(), c.holdsData) {
		return nil
	}
	mounted, _ := c.readProperties(MountedFile) // readSettings has reported its errors
	for _, list := range []string{mounted.Values["log.dirs"], c.Properties["log.dir"], mounted.Values["log.dir"], combinedLogs, kafkaLogs} {
		for dir := range strings.SplitSeq(list, ",") {
			if dir = strings.TrimSpace(dir); dir != "" && c.holdsData(dir) {
				return fmt.Errorf("%s names an empty log directory, but %s holds a node's data: name that directory there, or move the data", source, dir)
			}
		}
	}
	return nil
}

// UnusedVolumes returns a warning for each volume that is meant for a node's data, but holds none of logDirs.
func (c *Config) UnusedVolumes(logDirs []string) (warnings []string) {
	isUsed := func(volume string) bool {
		return slices.ContainsFunc(logDirs, func(dir string) bool {
			own, _ := os.Stat(dir) // the node reports the error
			other, _ := os.Stat(filepath.Join(c.root, volume))
			return strings.HasPrefix(path.Clean(dir)+"/", volume+"/") || os.SameFile(own, other)
		})
	}
	used, empty := c.volumes()
	for _, dir := range slices.DeleteFunc(used, isUsed) {
		warnings = append(warnings, fmt.Sprintf("%s holds a node's data but is not a log directory; to use it, set KAFKA_LOG_DIRS=%[1]s", dir))
	}
	if slices.ContainsFunc(logDirs, func(dir string) bool { return path.IsAbs(dir) && c.onVolume(path.Clean(dir)) }) {
		return warnings
	}
	for _, dir := range slices.DeleteFunc(empty, isUsed) {
		warnings = append(warnings, fmt.Sprintf("the data in %s is lost with this container, and the volume at %s is unused: "+
			"stop the container, copy the data to the volume, and set KAFKA_LOG_DIRS=%[2]s", strings.Join(logDirs, ","), dir))
	}
	return warnings
}
