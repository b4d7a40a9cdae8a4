package admin

import (
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/base/vfs"
)

const (
	// diskPatience is how long an admin route waits for work that needs a disk, if a disk is known to be delayed.
	diskPatience = 200 * time.Millisecond
	// diskWorkMax bounds the goroutines of one DiskWait. A goroutine that its report has given up on stays until the disk answers.
	diskWorkMax = 16
)

var errDiskHangs = errors.New("the node waits for a disk")

func diskDelayed(logs Logs) bool {
	return max(logs.DataSpeed(), logs.MetadataSpeed()) >= vfs.Delayed
}

// A DiskWait runs the parts of reports that read files, or take a lock that is held across I/O.
// Such work must not use the same DiskWait again, since it could wait for its own slot.
type DiskWait struct {
	patience time.Duration
	delayed  func() bool
	slots    chan struct{}
}

// NewDiskWait returns a DiskWait that waits at least for patience before it gives up on work.
func (a *Server) NewDiskWait(patience time.Duration) *DiskWait {
	delayed := func() bool { return diskDelayed(a.node.Logs) }
	return &DiskWait{patience, delayed, make(chan struct{}, diskWorkMax)}
}

// UnlessDiskHangs runs work and returns its result. It waits as long as the disks answer, and fails once one of them is delayed.
// work then continues in the background, so it must not change any variable of the caller. If work panics while the caller
// still waits, the caller panics. keeps I6
func UnlessDiskHangs[T any](w *DiskWait, work func() T) (none T, _ error) {
	var result T
	done := make(chan error, 1)
	slot := w.slots
	check := time.NewTicker(w.patience)
	defer check.Stop()
	for {
		select {
		case slot <- struct{}{}:
			slot = nil // work starts only once
			go func() {
				defer func() { <-w.slots }()
				done <- panics.Contain(func() error { result = work(); return nil })
			}()
		case panicked := <-done:
			if panicked != nil {
				panic(panicked)
			}
			return result, nil
		case <-check.C:
			if w.delayed() {
				return none, errDiskHangs
			}
		}
	}
}

// collectUnlessDiskHangs leaves out the series of collect while a disk hangs. quire_dir_oldest_write_seconds then shows why.
func (a *Server) collectUnlessDiskHangs(ch chan<- prometheus.Metric, collect func(chan<- prometheus.Metric)) {
	all, err := UnlessDiskHangs(a.diskWait, func() []prometheus.Metric { return collectAll(collect) })
	if err != nil {
		a.node.Log.Debug("left out some metrics", "error", err)
	}
	for _, m := range all {
		ch <- m
	}
}

// collectAll returns the metrics that collect sends. It runs collect on the caller's goroutine, where a panic can be recovered.
func collectAll(collect func(chan<- prometheus.Metric)) []prometheus.Metric {
	collected := make(chan prometheus.Metric)
	result := make(chan []prometheus.Metric, 1)
	go func() {
		var all []prometheus.Metric
		for m := range collected {
			all = append(all, m)
		}
		result <- all
	}()
	func() {
		defer close(collected)
		collect(collected)
	}()
	return <-result
}
