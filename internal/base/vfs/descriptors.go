package vfs

import (
	"fmt"
	"os"
)

// CheckDescriptors returns an error if a process with that many accepted connections can open no file, or has hardly room for more clients.
func CheckDescriptors(connections int) error {
	if limit := ProcessBudget().Connections; connections >= limit-limit/10 {
		return fmt.Errorf("it has %d connections, and its limit on open files allows %d", connections, limit)
	}
	f, err := os.Open(os.DevNull)
	if err == nil {
		err = f.Close()
	}
	if NoDescriptor(err) {
		return err
	}
	return nil // a system without that file says nothing about descriptors
}
