package liveness

import "github.com/quire-log/quire/internal/base/vfs"

// A DiskState is the condition of a node's slowest disk, as pings carry it.
type DiskState int8

const (
	DiskHealthy DiskState = iota
	DiskSlow              // the node takes over no leadership from a stalled one
	DiskStalled           // the node gives its leaderships to healthy ones
)

// A DiskSpeed returns the speed of a node's slowest disk, and never waits for it. Nil means a quick one.
type DiskSpeed func() vfs.Speed

// State says what follows for the node's leaderships.
func (speed DiskSpeed) State() DiskState {
	if speed == nil {
		return DiskHealthy
	}
	switch speed() {
	case vfs.Quick:
		return DiskHealthy
	case vfs.Delayed:
		return DiskSlow
	}
	return DiskStalled
}
