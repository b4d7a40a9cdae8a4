package mirror

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A Marshal returns a record as `quire produce --json` reads it.
type Marshal func(*kgo.Record) ([]byte, error)

// An exportDir has one file for each topic.
type exportDir struct {
	path    string // empty without --export
	marshal Marshal
}

// export is a mirror.Exporter. It never replaces a file that has other records.
func (d *exportDir) export(topic string, records iter.Seq2[*kgo.Record, error]) (name string, failure error) {
	if d.path == "" {
		topic, _, _ = strings.Cut(topic, "+") // the rest tells its files apart
		for _, err := range records {
			const format = "topic %s has records that the new main cluster lacks or will not keep: add --export DIR"
			return "", cmp.Or(err, fmt.Errorf(format, topic))
		}
		return "", nil
	}
	if !filepath.IsLocal(topic + ".jsonl") {
		return "", fmt.Errorf("%q cannot be the name of a file", topic)
	}
	if err := os.MkdirAll(d.path, 0o700); err != nil {
		return "", fmt.Errorf("--export: %w", err)
	}
	f, err := os.CreateTemp(d.path, ".partial-")
	if err != nil {
		return "", fmt.Errorf("--export: %w", err)
	}
	defer func() {
		if err := os.Remove(f.Name()); !errors.Is(err, fs.ErrNotExist) {
			failure = errors.Join(failure, err)
		}
	}()
	written, err := d.write(f, records)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil || !written {
		return "", err
	}
	name = filepath.Join(d.path, topic+".jsonl")
	if err := checkReplaceable(name, f.Name()); err != nil {
		return "", err
	}
	return name, errors.Join(os.Rename(f.Name(), name), vfs.OS().SyncDir(d.path), vfs.OS().SyncDir(filepath.Dir(filepath.Clean(d.path))))
}

func (d *exportDir) write(f io.Writer, records iter.Seq2[*kgo.Record, error]) (written bool, _ error) {
	w := bufio.NewWriter(f)
	for r, err := range records {
		if err != nil {
			return false, err
		}
		line, err := d.marshal(r)
		if err == nil {
			_, err = w.Write(append(line, '\n'))
		}
		if err != nil {
			return false, err
		}
		written = true
	}
	return written, w.Flush()
}

func checkReplaceable(name, replacement string) error {
	old, oldErr := hashFile(name)
	if errors.Is(oldErr, fs.ErrNotExist) {
		return nil
	}
	sum, err := hashFile(replacement)
	if err := cmp.Or(oldErr, err); err != nil || bytes.Equal(old, sum) {
		return err
	}
	return fmt.Errorf("%s has other records: move it away, or choose another directory for --export", name)
}

func hashFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	h := sha256.New()
	_, err = io.Copy(h, f)
	return h.Sum(nil), err
}
