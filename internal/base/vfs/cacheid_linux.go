package vfs

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CacheID hashes the boot id, the identity of the mounted file system, and the directory's inode and time of birth.
func (osFS) CacheID(dir string) (string, error) {
	id, err := cacheID(dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, errors.ErrUnsupported) {
		return "", nil // a container runtime can hide /proc and /sys, or forbid statx
	}
	if err != nil {
		return "", &fs.PathError{Op: "identify the mount of", Path: dir, Err: err}
	}
	return id, nil
}

func cacheID(dir string) (string, error) {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &stat); err != nil {
		return "", err
	}
	mount, err := mountIdentity(dir, &stat)
	if err != nil {
		return "", err
	}
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(fmt.Appendln(boot, mount, stat.Ino, stat.Btime.Sec, stat.Btime.Nsec))
	return hex.EncodeToString(sum[:8]), nil
}

// mountIdentity returns numbers that change when the file system of dir is unmounted and mounted again. A mount id would not do,
// because each container gets a new one for the same volume. But a local file system has a directory in /sys/fs for as long as it is
// mounted anywhere, and that gets a new inode number each time.
func mountIdentity(dir string, stat *unix.Statx_t) ([]uint64, error) {
	var kind unix.Statfs_t
	if err := unix.Statfs(dir, &kind); err != nil {
		return nil, err
	}
	if kind.Type == unix.TMPFS_MAGIC { // its files end with the mount
		return []uint64{unix.Mkdev(stat.Dev_major, stat.Dev_minor)}, nil
	}
	if stat.Mask&unix.STATX_BTIME == 0 { // a copy of the directory could get the same inode number
		return nil, errors.ErrUnsupported
	}
	switch uint32(kind.Type) {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC:
		device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", stat.Dev_major, stat.Dev_minor))
		if err != nil {
			return nil, err
		}
		return inodesOf("/sys/fs/ext4/"+filepath.Base(device), "/sys/fs/xfs/"+filepath.Base(device))
	case unix.BTRFS_SUPER_MAGIC: // its files name no device, so all mounts of the kind count
		return inodesOf("/sys/fs/btrfs/*")
	}
	return nil, errors.ErrUnsupported // a network or FUSE file system can lose writes while it is mounted, and an overlay may lie on one
}

// inodesOf returns the inode numbers of the files that match a pattern. It fails if there are none.
func inodesOf(patterns ...string) (inodes []uint64, _ error) {
	for _, pattern := range patterns {
		names, err := filepath.Glob(pattern)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			var stat unix.Stat_t
			if err := unix.Stat(name, &stat); err != nil {
				return nil, err
			}
			inodes = append(inodes, stat.Ino)
		}
	}
	if len(inodes) == 0 {
		return nil, fs.ErrNotExist
	}
	return inodes, nil
}
