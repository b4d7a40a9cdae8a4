package vfs

import (
	"errors"
	"os"
)

// A BackgroundFile is a File for whose writes no client waits. It fsyncs them in the steps of its disk's Pacer, each while the next is
// being written. One goroutine at a time uses it.
type BackgroundFile struct {
	File
	pacer    *Pacer
	next     Step
	unsynced int64      // the bytes of next
	running  chan error // the result of the last step, until it was taken
	err      error
}

// InBackground wraps f. Use only the result until its Sync or Close has returned.
func InBackground(f File) *BackgroundFile {
	_, disk := unwatch(f)
	return &BackgroundFile{File: f, pacer: disk.Pacer(), next: disk.Pacer().Next()}
}

// WriteAt also returns the error of an earlier step.
func (f *BackgroundFile) WriteAt(b []byte, pos int64) (int, error) {
	n, err := f.File.WriteAt(b, pos)
	f.unsynced += int64(n)
	if err == nil && f.unsynced >= f.next.Bytes {
		err = f.startStep(func() error { return SyncData(f.File) })
	}
	return n, err
}

// Sync is the last step.
func (f *BackgroundFile) Sync() error {
	if err := f.startStep(f.File.Sync); err != nil {
		return err
	}
	return f.awaitStep()
}

// Close first waits for the running step.
func (f *BackgroundFile) Close() error { return errors.Join(f.awaitStep(), f.File.Close()) }

func (f *BackgroundFile) startStep(sync func() error) error {
	if err := f.awaitStep(); err != nil {
		return err
	}
	step, bytes, result := f.next, f.unsynced, make(chan error, 1)
	step.Begin()
	f.next, f.unsynced, f.running = f.pacer.Next(), 0, result
	started := make(chan struct{})
	go func() {
		close(started)
		err := sync()
		step.End(bytes)
		result <- err
	}()
	<-started // or the fsync would cover the next step too
	return nil
}

// awaitStep keeps an error, because a later fsync would not report it again.
func (f *BackgroundFile) awaitStep() error {
	if f.running != nil {
		f.err, f.running = <-f.running, nil
	}
	return f.err
}

// WriteBack has the disk write the bytes of a file from pos to end in steps, so that the fsync that follows has at most one step left.
// It stops early when hurry returns true. It makes nothing durable, and some systems ignore it.
// An error is as final as that of Sync. The kernel reports it once for each descriptor, so nobody else may fsync through f.
func WriteBack(f File, pos, end int64, hurry func() bool) (err error) {
	_, disk := unwatch(f)
	for step := disk.Pacer().Next(); end-pos > step.Bytes && !hurry() && err == nil; step = disk.Pacer().Next() {
		var written int64
		step.Begin()
		hintKernel(f, func(f *osFile) { written, err = writeRange(f, pos, step.Bytes) })
		step.End(written)
		pos += step.Bytes
	}
	return err
}

// Free closes a file that was removed. Some file systems keep their disk busy while they free a file, so it is first cut in steps,
// unless another name or another descriptor still leads to it.
func Free(f File) error {
	var err error
	hintKernel(f, func(f *osFile) { err = cutInSteps(f) })
	return errors.Join(err, f.Close())
}

// RemoveInSteps is fsys.Remove for a large file, which it then frees as Free does. A crash can bring back a part of the file.
func RemoveInSteps(fsys FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil { // removing needs neither a descriptor nor the right to write
		return fsys.Remove(name)
	}
	return errors.Join(fsys.Remove(name), Free(f))
}
