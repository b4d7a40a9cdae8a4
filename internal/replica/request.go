package replica

import "time"

// A Request is the client's request for which a partition produces or reads. A *wire.Request is one.
type Request interface {
	// Waits is called before a wait for anything but a disk.
	Waits()
	// Poll returns how long the request may wait for records.
	Poll(wanted time.Duration) time.Duration
	// ReserveAbout waits until the request may hold that many bytes in all.
	ReserveAbout(bytes int64) error
}
