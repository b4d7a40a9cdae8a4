package vfs

import (
	"context"
	"errors"
	"os"
	"path"
	"time"
)

const (
	probeInterval = time.Second
	// probeFile exists in a watched directory for the length of one fsync. Kafka ignores it.
	probeFile = "quire-disk-check"
)

// A probeState is that of a disk whose probe runs, or whose last probe was slow.
type probeState struct {
	slowSince time.Time // the start of the first probe after the last quick one
	runsSince time.Time // zero between two probes
}

// Probe times an fsync of one byte each second, and sooner if a call waits, until ctx ends.
// That tells a slow disk from one that has much to write.
// While always returns false, a disk is probed only if a call waits for it or it was slow, so an idle disk stays idle.
//
// fsys must not be the Watched: a probe does not queue behind other calls.
func (d *Disk) Probe(ctx context.Context, fsys FS, always func() bool) {
	for pause, due := probeInterval, time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		periodic := always()
		if a := d.Activity(); (periodic && !time.Now().Before(due)) || a.Speed > Quick || a.Waiting >= laggingCall/2 {
			d.probeOnce(fsys)
			due = time.Now().Add(probeInterval)
		}
		if pause = probeInterval; periodic {
			pause = laggingCall / 2
		}
	}
}

func (d *Disk) probeOnce(fsys FS) {
	began := time.Now()
	slowSince := began
	if before := d.probe.Load(); before != nil {
		slowSince = before.slowSince
	}
	d.probe.Store(&probeState{slowSince: slowSince, runsSince: began})
	// A disk that fails is not slow. The logs meet its errors, and take the directory offline.
	err := d.noteOutcome(syncOneByte(fsys, path.Join(d.dir, probeFile)))
	d.probeLagged.Store(err == nil && time.Since(began) >= laggingCall)
	if err != nil || time.Since(began) < slowCall {
		d.probe.Store(nil)
	} else {
		d.probe.Store(&probeState{slowSince: slowSince})
	}
}

func syncOneByte(fsys FS, name string) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte{0}, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close(), fsys.Remove(name))
}
