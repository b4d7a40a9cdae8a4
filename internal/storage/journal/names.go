package journal

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

const (
	prefix      = ".quire-journal-"
	sparePrefix = prefix + "spare-"
	// fileFormat has the version of the format, the file's sequence number and its salt.
	fileFormat = prefix + "v1-%020d-%016x"
	// markFormat ends in .deleted, because Kafka and every release of Quire remove such files before they change a log.
	markFormat = prefix + "%016x" + logfile.DeletedSuffix
)

// A Token names the entries of a log from one truncation to the next. Zero means none.
type Token uint64

// NewToken returns a random token.
func NewToken() Token { return Token(rand.Uint64() | 1) }

// Mark is the name of the empty file that a partition's directory has while the entries of t belong to its log.
func (t Token) Mark() string { return fmt.Sprintf(markFormat, uint64(t)) }

// ParseMark returns the token of a mark's name, or zero for any other name.
func ParseMark(name string) Token {
	if !strings.HasPrefix(name, prefix) {
		return 0
	}
	var t Token
	if _, err := fmt.Sscanf(name, markFormat, &t); err != nil || t.Mark() != name {
		return 0
	}
	return t
}

// A fileID identifies one use of a file.
type fileID struct{ sequence, salt uint64 }

func (id fileID) name() string { return fmt.Sprintf(fileFormat, id.sequence, id.salt) }

func parseFileName(name string) (id fileID, ok bool) {
	_, err := fmt.Sscanf(name, fileFormat, &id.sequence, &id.salt)
	return id, err == nil && id.name() == name
}

// Waiting reports whether a log directory has journal files. If its node is stopped, they may hold records that the segments lack.
func Waiting(fsys vfs.FS, dir string) (bool, error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if isWaiting(e.Name()) {
			return true, nil
		}
	}
	return false, err
}

// isWaiting reports whether a start reads the file of this name.
func isWaiting(name string) bool {
	return strings.HasPrefix(name, prefix) && !strings.HasPrefix(name, sparePrefix)
}

// A VersionError refuses a journal file that this release cannot read.
type VersionError struct{ Name string }

func (e *VersionError) Error() string {
	return fmt.Sprintf("%s is not a journal file of version 1: start the release that wrote it, and stop it cleanly", e.Name)
}
