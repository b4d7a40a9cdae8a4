package memory

import (
	"errors"
	"io/fs"
	"math"
	"path"
	"strconv"
	"strings"
)

const cgroupMount = "sys/fs/cgroup"

// readUnifiedCgroup returns the lowest memory.high of this process's cgroup and its parents, and the size of its socket buffers.
// Without version 2 of cgroups, they are the largest number and 0.
func readUnifiedCgroup(root fs.FS) (high, sockets int64, err error) {
	lineAfter := func(file, prefix string) string {
		text, readErr := fs.ReadFile(root, file)
		if !errors.Is(readErr, fs.ErrNotExist) {
			err = errors.Join(err, readErr)
		}
		for line := range strings.Lines(string(text)) {
			if rest, found := strings.CutPrefix(line, prefix); found {
				return strings.TrimSpace(rest)
			}
		}
		return ""
	}
	high = math.MaxInt64
	own := path.Join(cgroupMount, lineAfter("proc/self/cgroup", "0::"))
	for dir := own; strings.HasPrefix(dir, cgroupMount); dir = path.Dir(dir) {
		high = min(high, numberOr(high, lineAfter(dir+"/memory.high", "")))
	}
	sockets = numberOr(0, lineAfter(own+"/memory.stat", "sock "))
	return high, sockets, err
}

// numberOr parses a value of a cgroup, which can also be missing or "max".
func numberOr(otherwise int64, text string) int64 {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	return otherwise
}
