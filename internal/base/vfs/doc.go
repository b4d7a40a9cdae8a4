// Package vfs is Quire's interface to files. OS is the operating system's file system. Mem is an in-memory one for
// tests that can crash, tear writes, fill up and fail. Cache bounds the descriptors of either, and Watched its threads.
//
//	I1  bytes survive a crash once File.Sync has returned without error
//	I2  a created, renamed or removed name survives a crash once SyncDir of its directory has returned
//	I3  unsynced bytes and names may survive wholly, partly or not at all
//	I4  a Region reads the file it was made from, even after an unlink, or fails; it never reads another file
//	I5  the writes and fsyncs of a stalled Disk hold a bounded number of threads; reads and other Disks do not count towards that
//	I6  background work has one step at a time in the queue of a Disk, unless a step hangs; a step's size follows the disk's speed
//
// Paths are slash-separated. With Mem, use only absolute paths or only relative ones.
package vfs
