package main

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"os"
	"os/signal"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node"
)

// faultyDiskCommand is the argument with which the test binary runs serveOnFaultyDisk instead of the tests.
const faultyDiskCommand = "serve-on-faulty-disk"

// serveOnFaultyDisk stands in for quire serve in the manual, because filling or freezing a real volume needs root.
func serveOnFaultyDisk(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	properties, err := config.ReadProperties(bytes.NewReader(text))
	if err != nil {
		return err
	}
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	n, err := node.Start(context.Background(), node.Options{FS: faultyDisk{FS: vfs.OS()}, Properties: properties, Log: log})
	if err != nil {
		return err
	}
	<-terminated.Done()
	return n.Close(context.Background())
}

// A faultyDisk has a fault while the working directory has the file disk-full or disk-stalled.
type faultyDisk struct{ vfs.FS }

func (d faultyDisk) has(fault string) bool {
	_, err := d.Stat(fault)
	return err == nil
}

func (d faultyDisk) Usage(name string) (vfs.Usage, error) {
	usage, err := d.FS.Usage(name)
	if d.has("disk-full") {
		usage.Usable = 1 << 20
	}
	return usage, err
}

// OpenFile stalls only the probe by which a node judges its disk, and the topic receipts.
// What a report says then does not depend on which write hangs first.
func (d faultyDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	stalls := path.Base(name) == "quire-disk-check" || strings.Contains(name, "receipts-0")
	for stalls && d.has("disk-stalled") {
		time.Sleep(20 * time.Millisecond)
	}
	return d.FS.OpenFile(name, flag, perm)
}
