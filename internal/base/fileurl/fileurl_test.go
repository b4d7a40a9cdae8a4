package fileurl

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

func TestName(t *testing.T) {
	for path, onWindows := range map[string]string{
		"/C:/data": "C:/data", "///C:/data": "C:/data", `/C:\data`: "C:/data", "C:/data": "C:/data",
		"/data": "/data", "data": "data", "//host/share": "//host/share", "": "",
	} {
		want := path
		if runtime.GOOS == "windows" {
			want = onWindows
		}
		if got := Name(path); got != want {
			t.Errorf("Name(%q) = %q, want %q", path, got, want)
		}
	}
}

func TestURLNamesItsDirectory(t *testing.T) {
	dir, err := filepath.Abs("backups")
	if err != nil {
		t.Fatal(err)
	}
	url := Of(dir)
	if !strings.HasPrefix(url, "file:///") || Name(strings.TrimPrefix(url, "file://")) != filepath.ToSlash(dir) {
		t.Errorf("the URL of %s is %s", dir, url)
	}
}
