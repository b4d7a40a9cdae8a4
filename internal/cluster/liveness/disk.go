package liveness

import "github.com/quire-log/quire/internal/base/vfs"

// A DiskState is the condition of a node's slowest disk, as pings carry it.
type DiskState int8

const (
	DiskHealthy DiskState = iota
	DiskSlow              // the node does not take over leadership from a node with a stalled disk
	DiskStalled           // the node's leaderships move to nodes with healthy disks
)

// A DiskSpeed returns the speed of a node's slowest disk without waiting for that disk. A nil DiskSpeed stands for a healthy disk.
type DiskSpeed func() vfs.Speed

// State converts the speed to the DiskState that pings carry.
func (speed DiskSpeed) State() DiskState {
	if speed == nil {
		return DiskHealthy
	}
	switch speed() {
	case vfs.Quick:
		return DiskHealthy
	case vfs.Lagging, vfs.Delayed:
		return DiskSlow
	}
	return DiskStalled
}
