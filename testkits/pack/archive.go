package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"time"
)

// files are contents by their names in an archive.
type files map[string][]byte

// archiveTime is the time of every file, so that equal inputs give equal packages. A zip file has no earlier one.
var archiveTime = time.Date(1980, 2, 1, 0, 0, 0, 0, time.UTC)

// read returns the files under root that match the patterns.
func read(root string, patterns ...string) (files, error) {
	dir, found := os.DirFS(root), files{}
	for _, pattern := range patterns {
		names, err := fs.Glob(dir, pattern)
		if err != nil || len(names) == 0 {
			return nil, errors.Join(err, errors.New("no file matches "+path.Join(root, pattern)))
		}
		for _, name := range names {
			if found[name], err = fs.ReadFile(dir, name); err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}

// add copies other files into a folder.
func (f files) add(folder string, other files) {
	for name, content := range other {
		f[path.Join(folder, name)] = content
	}
}

func (f files) names() []string { return slices.Sorted(maps.Keys(f)) }

func lines(texts ...string) []byte { return []byte(strings.Join(texts, "\n") + "\n") }

func mode(name string) fs.FileMode {
	if base := path.Base(name); base == "quire" || base == "quire.exe" {
		return 0o755
	}
	return 0o644
}

// zipped returns a zip file with the named files, in this order.
func (f files) zipped(names []string) ([]byte, error) {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range names {
		header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: archiveTime}
		header.SetMode(mode(name))
		w, err := archive.CreateHeader(header)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(f[name]); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return out.Bytes(), err
}

func (f files) tarGzipped() ([]byte, error) {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for _, name := range f.names() {
		header := &tar.Header{Name: name, Size: int64(len(f[name])), Mode: int64(mode(name)), ModTime: archiveTime}
		if err := archive.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := archive.Write(f[name]); err != nil {
			return nil, err
		}
	}
	err := errors.Join(archive.Close(), compressed.Close())
	return out.Bytes(), err
}
