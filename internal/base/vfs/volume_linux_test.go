package vfs

import (
	"path"
	"testing"
)

func TestSyncfsReportsErrors(t *testing.T) {
	for release, want := range map[string]bool{
		"4.18.0-553.el8": false, "5.4.0": false, "5.8": true, "5.15.0-91-generic": true, "6.1.0": true, "": false,
	} {
		if got := syncfsReportsErrors(release); got != want {
			t.Errorf("%q: %t", release, got)
		}
	}
}

func TestSharedSyncsOfOS(t *testing.T) {
	dir, cache := t.TempDir(), NewCache(OS(), 8)
	end := cache.ShareSyncs(dir)
	if end == nil {
		t.Skip("this kernel or file system cannot share fsyncs")
	}
	name := path.Join(dir, "f")
	if err := WriteFile(cache, name, []byte("content")); err != nil {
		t.Fatal(err)
	}
	if cache.syncShared(name) == nil {
		t.Error("a file of the directory does not share")
	}
	if cache.syncShared(path.Dir(dir)) != nil {
		t.Error("the parent directory shares")
	}
	if cache.SyncDir(path.Join(dir, "missing")) == nil {
		t.Error("a missing directory is synced")
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	if cache.syncShared(name) != nil {
		t.Error("a file shares after the end")
	}
}
