// Package fileurl converts between file names and file URLs, which on Windows have a slash before the drive.
// It neither adds nor removes percent escapes.
package fileurl

import (
	"path/filepath"
	"strings"
)

// Name returns the file that the path of a file URL names, with forward slashes. On Windows, /C:/data is C:/data.
func Name(path string) string {
	path = filepath.ToSlash(path)
	if rest := strings.TrimLeft(path, "/"); filepath.VolumeName(rest) != "" {
		return rest
	}
	return path
}

// Of returns the URL of an absolute file name.
func Of(name string) string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(name), "/")
}
