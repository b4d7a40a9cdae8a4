package vfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"
)

func TestSyncReportsErrorsAsPackageOSDoes(t *testing.T) {
	f, err := OS().OpenFile(os.DevNull, os.O_RDWR, 0) // which cannot be synced
	if err != nil {
		t.Fatal(err)
	}
	check := func(want error) {
		t.Helper()
		got, reference := f.Sync(), f.(*osFile).File.Sync()
		if !errors.Is(got, want) || reference == nil || got.Error() != reference.Error() {
			t.Errorf("Sync: %v, want %v", got, reference)
		}
	}
	check(syscall.EINVAL)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	check(fs.ErrClosed)
}
