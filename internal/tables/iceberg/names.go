package iceberg

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lazy"
)

// The keys of this file are relative to the table's directory.
const (
	metadataDir = "metadata"
	dataDir     = "data"
	hintKey     = metadataDir + "/version-hint.text"
	// A data file's key has its version, Order and SchemaID, the seconds of its First and Last, its CRC-32C and a random part.
	dataKeyFormat = dataDir + "/v%d-%d-%d-%d-%d-%08X-%s"
	dataSuffix    = ".parquet"
)

var (
	versionKeyPattern = lazy.Regexp(`^metadata/v([1-9]\d{0,17})\.metadata\.json$`)
	// objectKeyPattern matches the other keys that have a version. keeps I5
	objectKeyPattern = lazy.Regexp(`^(?:data|metadata)/v(\d{1,18})(?:-[-\dA-Z]+\.(?:parquet|avro)|\.metadata\.json\.\w+\.tmp)$`)
)

func versionKey(version int64) string {
	return fmt.Sprintf("%s/v%d.metadata.json", metadataDir, version)
}

func newAvroKey(version int64) string {
	return fmt.Sprintf("%s/v%d-%s.avro", metadataDir, version, rand.Text())
}

// versionIn returns the number that a pattern finds in a key, or 0.
func versionIn(pattern *regexp.Regexp, key string) int64 {
	if found := pattern.FindStringSubmatch(key); found != nil {
		return parseVersion(found[1])
	}
	return 0
}

// parseVersion returns 0 for anything but a number.
func parseVersion(text string) int64 {
	version, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0
	}
	return version
}

// TableOf returns the directory of the table whose version has a key in its store.
func TableOf(key string) (dir string, isVersion bool) {
	dir, rest, _ := strings.Cut(key, "/")
	return dir, versionKeyPattern().MatchString(rest)
}

// A File is a data file.
type File struct {
	Key        string
	Rows, Size int64
	Order      int64 // the rows of a file with a higher one were added later
	SchemaID   int
	// First and Last are when its first and its last row joined the table, to the second.
	First, Last time.Time
	// Bounds has the least and the greatest value of some columns of the kinds Long and TimestampTZ, by their ids.
	Bounds map[int][2]int64

	checksum                   uint32 // Parquet has none for its footer and the headers of its pages
	snapshotID, sequenceNumber int64  // that have added it
}

func (f *File) setKey(version int64) {
	f.Key = fmt.Sprintf(dataKeyFormat, version, f.Order, f.SchemaID, f.First.Unix(), f.Last.Unix(), f.checksum, rand.Text()+dataSuffix)
}

func (f *File) parseKey() error {
	var version, first, last int64
	var rest string
	if _, err := fmt.Sscanf(f.Key, dataKeyFormat, &version, &f.Order, &f.SchemaID, &first, &last, &f.checksum, &rest); err != nil {
		return fmt.Errorf("%.200q is not the name of a data file: %w", f.Key, err)
	}
	f.First, f.Last = time.Unix(first, 0), time.Unix(last, 0)
	return nil
}
