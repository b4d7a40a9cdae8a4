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
	// fileFormat has the version of the groups' format, the file's sequence number, the revision of the marks and the salt. Quire 0.4.0
	// refuses to start on that name. It does not know these marks, and would discard the entries.
	fileFormat = prefix + "v1-%020d-r2-%016x"
	// oldFileFormat is that of Quire 0.4.0.
	oldFileFormat = prefix + "v1-%020d-%016x"
	// parkedFormat has the sequence number of the file that the entries came from, and a salt.
	parkedFormat = prefix + "parked-%020d-%016x"
	// markFormat ends in .cleaned, because Kafka and every release of Quire remove such files before they change a log. Kafka reads the
	// number as an offset, and discards the .swap files from there on.
	markFormat = "09223372036854775807.journal-%016x" + logfile.CleanedSuffix
	// oldMarkFormat is that of Quire 0.4.0. Operators delete such files to free space.
	oldMarkFormat = prefix + "%016x" + logfile.DeletedSuffix
)

// A Token names the entries of a log from one truncation to the next. Zero means none.
type Token uint64

// damageToken is that of a parked entry which says that entries of its log may be missing. NewToken never returns it.
const damageToken Token = 2

// NewToken returns a random token.
func NewToken() Token { return Token(rand.Uint64() | 1) }

// Mark is the name of the empty file that a partition's directory has while the entries of t belong to its log.
func (t Token) Mark() string { return fmt.Sprintf(markFormat, uint64(t)) }

// ParseMark returns the token of a mark's name, or zero for any other name.
func ParseMark(name string) Token {
	if !strings.Contains(name, "journal-") {
		return 0
	}
	for _, format := range []string{markFormat, oldMarkFormat} {
		var t uint64
		if _, err := fmt.Sscanf(name, format, &t); err == nil && fmt.Sprintf(format, t) == name {
			return Token(t)
		}
	}
	return 0
}

// A fileID identifies one use of a file.
type fileID struct{ sequence, salt uint64 }

func (id fileID) name() string       { return fmt.Sprintf(fileFormat, id.sequence, id.salt) }
func (id fileID) parkedName() string { return fmt.Sprintf(parkedFormat, id.sequence, id.salt) }
func (id fileID) spareName() string  { return fmt.Sprintf("%s%016x", sparePrefix, id.salt) }

// A fileKind is what a name in a log directory means to the journal.
type fileKind uint8

const (
	otherFile fileKind = iota
	groupsFile
	spareFile
	parkedFile
)

// parseName returns a *VersionError for a journal file that this release does not know.
func parseName(name string) (_ fileKind, id fileID, _ error) {
	matches := func(format string) bool {
		_, err := fmt.Sscanf(name, format, &id.sequence, &id.salt)
		return err == nil && fmt.Sprintf(format, id.sequence, id.salt) == name
	}
	switch {
	case !strings.HasPrefix(name, prefix):
		return otherFile, id, nil
	case strings.HasPrefix(name, sparePrefix):
		return spareFile, id, nil
	case matches(fileFormat), matches(oldFileFormat):
		return groupsFile, id, nil
	case matches(parkedFormat):
		return parkedFile, id, nil
	}
	return otherFile, id, &VersionError{name}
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
