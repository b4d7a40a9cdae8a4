package serve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/container"
)

// unusedVolume returns a warning if the image's volume holds a node's data but is not a log directory.
func unusedVolume(root string, properties map[string]string) []string {
	const meta = "meta.properties"
	stored, err := os.Stat(filepath.Join(root, container.DataVolume, meta))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if slices.ContainsFunc(serverconfig.LogDirs(config.Layers{Static: config.Complete(properties)}), func(dir string) bool {
		own, err := os.Stat(filepath.Join(dir, meta)) // the node reports the error
		return filepath.Clean(dir) == container.DataVolume || err == nil && os.SameFile(own, stored)
	}) {
		return nil
	}
	state := "holds a node's data"
	if err != nil {
		state = fmt.Sprintf("may hold a node's data (%v)", err)
	}
	return []string{fmt.Sprintf("%s %s but is not a log directory; to use it, set KAFKA_LOG_DIRS=%[1]s", container.DataVolume, state)}
}

// blame names the variable or file that a configuration error is about.
func blame(c *container.Config, err error) error {
	invalid, ok := errors.AsType[*config.InvalidError](err)
	if !ok {
		return err
	}
	if name, ok := strings.CutPrefix(invalid.Message, "No security protocol defined for listener "); ok {
		err = fmt.Errorf("%w; add %s:PLAINTEXT to KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, which must give every listener's protocol", err, name)
	}
	return fmt.Errorf("%s: %w", c.Source(invalid.Key), err)
}

// Parts of the message of a failed start.
var (
	settingAdvice   = regexp.MustCompile(`\b(set|or) ([a-z0-9.]+)=`)
	quotedIDAdvice  = regexp.MustCompile(`(?m)^Set CLUSTER_ID=(.*["'].*) to use this data`)
	directoryAdvice = regexp.MustCompile(`(?m)^(?:The container runs as uid \d+, which cannot write to|Mount a writable volume at) (.*)$`)
	otherNode       = regexp.MustCompile(`stored node id (\d+) doesn't match`)
)

// explain restates the message of a failed start in terms of the container's variables.
func (l launch) explain(failure string) string {
	for _, m := range settingAdvice.FindAllStringSubmatch(failure, -1) {
		if config.Recognized(m[2]) {
			failure = strings.Replace(failure, m[0], m[1]+" "+container.Variable(m[2])+"=", 1)
		}
	}
	if m := quotedIDAdvice.FindStringSubmatch(failure); m != nil {
		quoted := "'" + m[1] + "'"
		if strings.Contains(m[1], "'") {
			quoted = strconv.Quote(m[1])
		}
		return strings.Replace(failure, m[0], fmt.Sprintf(
			"The stored id includes the quotes. Set CLUSTER_ID=%s in a shell, or CLUSTER_ID: %[1]s in a compose file, to use this data", quoted), 1)
	}
	if m := otherNode.FindStringSubmatch(failure); m != nil {
		return failure + "Set KAFKA_NODE_ID=" + m[1] + " to use this data, or mount another volume.\n"
	}
	if m := directoryAdvice.FindStringSubmatch(failure); m != nil && strings.ContainsAny(m[1], `"'`) {
		for _, key := range []string{"log.dirs", "log.dir", "metadata.log.dir"} {
			if strings.ContainsAny(l.report.Resolved[key], `"'`) {
				return strings.Replace(failure, m[0], "Remove the quotes from "+l.container.Source(key)+": they are part of the path.", 1)
			}
		}
	}
	return failure
}
