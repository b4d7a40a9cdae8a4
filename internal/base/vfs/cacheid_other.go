//go:build !linux

package vfs

func (osFS) CacheID(string) (string, error) { return "", nil }
