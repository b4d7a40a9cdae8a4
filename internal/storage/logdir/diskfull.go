package logdir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A log directory moves between three states by itself, according to its free space:
//
//	normal    Free space is above the watermark. The reserve, a file of zeros, occupies some of the disk.
//	full      Free space fell below the watermark, and client appends are refused. Everything else needs little space
//	          or frees some, and goes on: fetches, offset commits, markers, deletions, retention, compaction, checkpoints.
//	critical  Free space fell below a quarter of the watermark. The reserve is released for the work that goes on.
//
// It is normal again once the free space covers 1.25 times the watermark, plus the reserve.
//
// Below lowFactor times the watermark, and while it is full, a directory is low. Retention then ignores retention.hold.groups, unless
// other replicas can take the partition's writes.
//
// A second, smaller reserve is halved by a start that finds neither free space nor the first reserve. The metadata log takes parts of
// it too: see headroom.go. The running node recreates this start reserve, on a full disk from half of the free space, and grows it when
// the disk is no longer full.

// DiskOptions say when a directory counts as full. With the zero value it never does.
type DiskOptions struct {
	WatermarkBytes int64 // client appends are refused below this free space; capped at 5% of the volume
	ReserveBytes   int64 // capped at 1% of the volume
	CheckMs        int64 // the interval between checks
}

const (
	reserveFile = ".quire-reserve" // Kafka ignores plain files that it does not know
	// startReserveFile is the start reserve, and startReserveBytes its size, capped at 1% of the volume.
	startReserveFile  = ".quire-reserve-start"
	startReserveBytes = 1 << 20
	// unfinishedSuffix marks a reserve file while it is written.
	unfinishedSuffix = ".tmp"
	// lowFactor leaves deletions time to free space before producers are refused.
	lowFactor = 2
	// forecastSpan is the period over which a disk's fill rate is measured.
	forecastSpan = 10 * time.Minute
	// forecastWarnBelow is the time until full below which a warning is logged.
	forecastWarnBelow = 24 * time.Hour
)

// A diskWatch tracks the free space of a log directory.
type diskWatch struct {
	full atomic.Bool // clients' appends are refused
	low  atomic.Bool // holds may be overridden
	// volume is the vfs.Usage.Volume on which the directory came online, or 0.
	volume atomic.Uint64
	// refusedAt is when a check last found the disk full, or could not write a file for lack of space.
	refusedAt atomic.Pointer[time.Time]
	// forecast is nil before the first check.
	forecast atomic.Pointer[diskForecast]

	// mu guards the fields below. It is held while a reserve is written. Only growth.mu is taken under it.
	mu            lock.Mutex
	reserved      bool
	unwritable    bool         // writing a reserve failed, and that was logged
	startReserved int64        // the size of the start reserve, as far as this run knows
	releaseFailed bool         // releasing the reserve failed, and that was logged
	samples       []diskSample // of the last forecastSpan, the oldest first
	warned        time.Time
}

// A diskForecast says when a directory will be full.
type diskForecast struct {
	fullIn  time.Duration
	filling bool // fullIn is known
	foreign bool // most of that growth is outside the logs
}

type diskSample struct {
	at     time.Time
	usable int64
}

// watchDisks checks the free space of each online directory.
func (m *Manager) watchDisks(context.Context) {
	for _, d := range m.dirs {
		if d.offline() == nil {
			m.sampleGrowth(d)
			m.watchDisk(d, true)
			m.retestRefusal(d)
		}
	}
	if l := m.openedMetadataLog(); l != nil {
		l.RenewHeadroom()
	}
}

// usage measures the directory's volume. It fails once the path leads to another one, as it does after an unmount.
func (d *dataDir) usage() (vfs.Usage, error) {
	usage, err := d.fs.Usage(d.path)
	if err != nil {
		return usage, err
	}
	d.disk.volume.CompareAndSwap(0, usage.Volume)
	if d.disk.volume.Load() != usage.Volume {
		return vfs.Usage{}, errOtherVolume
	}
	return usage, nil
}

// watchDisk checks one directory. A start passes makeReserve=false, because writing the reserve takes time.
func (ds *dirSet) watchDisk(d *dataDir, makeReserve bool) {
	o := ds.o.Disk
	usage, err := d.usage()
	if err != nil || !usage.Known() || o.WatermarkBytes <= 0 {
		return
	}
	watermark, reserve := min(o.WatermarkBytes, usage.Total/20), min(o.ReserveBytes, usage.Total/100)
	w := &d.disk
	w.mu.Lock()
	defer w.mu.Unlock()
	wasFull := w.full.Load()
	resumeAt := watermark + watermark/4
	if !w.reserved {
		resumeAt += reserve
	}
	switch {
	case !wasFull && usage.Usable < watermark:
		w.full.Store(true)
		guard.DiskFull.Error(ds.log, "a log directory is full: produce and replication to its partitions are refused until space is freed",
			"directory", d.path, "usable", usage.Usable, "watermark", watermark)
		ds.event(TopicPartition{}, storage.EventDiskFull, "%s has %d bytes left, less than disk.watermark.bytes allows (%d)",
			d.path, usage.Usable, watermark)
	case wasFull && usage.Usable >= resumeAt:
		w.full.Store(false)
		w.samples = nil // the old samples no longer predict anything
		ds.log.Info("a log directory has free space again; produce is accepted",
			"directory", d.path, "usable", usage.Usable)
		ds.event(TopicPartition{}, storage.EventDiskFreed, "%s has %d bytes left", d.path, usage.Usable)
	}
	w.low.Store(w.full.Load() || usage.Usable < lowFactor*watermark)
	switch {
	case w.full.Load() && usage.Usable < watermark/4 && w.reserved:
		if err := ds.o.FS.Remove(path.Join(d.path, reserveFile)); err == nil || errors.Is(err, fs.ErrNotExist) {
			w.reserved, w.releaseFailed = false, false
			ds.log.Warn("released the reserve file of a full log directory", "directory", d.path, "bytes", reserve)
		} else if !w.releaseFailed {
			w.releaseFailed = true // retried at each check, but logged once
			ds.log.Error("the reserve of a full log directory could not be released",
				"directory", d.path, "bytes", reserve, "error", err)
		}
	case makeReserve && !w.full.Load() && !w.reserved && reserve > 0 && usage.Usable > watermark+reserve:
		if w.reserved = ds.writeReserve(d, reserveFile, reserve); w.reserved {
			w.samples = nil // writing the reserve is not growth
		}
	}
	if makeReserve && o.ReserveBytes > 0 {
		ds.writeStartReserve(d, min(startReserveBytes, usage.Total/100), usage.Usable)
	}
	if len(w.samples) == 0 {
		if now, err := ds.o.FS.Usage(d.path); err == nil {
			usage = now // the first sample is taken after the reserves were written
		}
	}
	ds.forecast(d, usage.Usable-watermark)
}

// writeStartReserve writes a start reserve of want bytes. On a full disk it keeps the file of an earlier run or takes
// half of the free space, and grows later. disk.mu is held.
func (ds *dirSet) writeStartReserve(d *dataDir, want, usable int64) {
	w := &d.disk
	if w.startReserved >= want || w.full.Load() && w.startReserved > 0 {
		return
	}
	if w.full.Load() {
		want = min(want, max(d.startReserveSize(), usable/2))
	}
	if want > 0 && ds.writeReserve(d, startReserveFile, want) {
		w.startReserved = want
		w.samples = nil // writing the reserve is not growth
	}
}

// writeReserve writes a reserve file of the given size, and reports success. It writes under a temporary name, so that
// an existing reserve is always complete and survives a failed attempt to grow it.
func (ds *dirSet) writeReserve(d *dataDir, file string, bytes int64) bool {
	name := path.Join(d.path, file)
	if info, err := ds.o.FS.Stat(name); err == nil && info.Size() >= bytes {
		return info.Size() == bytes || d.shrinkReserve(name, bytes)
	}
	f, err := ds.o.FS.OpenFile(name+unfinishedSuffix, logfile.CreateFlags|os.O_TRUNC, 0o644)
	if err != nil {
		return d.reserveFailed(err)
	}
	if err = errors.Join(vfs.Allocate(f, bytes), f.Close()); err == nil {
		err = ds.o.FS.Rename(name+unfinishedSuffix, name)
	}
	if err != nil {
		if err := ds.o.FS.Remove(name + unfinishedSuffix); err != nil {
			ds.log.Debug("an incomplete reserve file stays until the next start", "directory", d.path, "error", err)
		}
		return d.reserveFailed(err)
	}
	return true
}

// shrinkReserve makes a reserve smaller, which needs no space.
func (d *dataDir) shrinkReserve(name string, bytes int64) bool {
	f, err := d.fs.OpenFile(name, os.O_RDWR, 0o644)
	if err != nil {
		return false
	}
	return errors.Join(f.Truncate(bytes), f.Close()) == nil
}

// releaseReserveAtStart removes the reserve, or else half of the start reserve, if the start would lack the space for a checkpoint.
func (d *dataDir) releaseReserveAtStart(o DiskOptions) {
	if o.WatermarkBytes <= 0 {
		return
	}
	for _, file := range []string{reserveFile, startReserveFile} {
		name := path.Join(d.path, file+unfinishedSuffix) // left by a run that was killed while writing it
		if err := d.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			d.log.Warn("could not remove an incomplete reserve file", "file", name, "error", err)
		}
	}
	usage, err := d.fs.Usage(d.path)
	if err != nil || usage.Usable >= min(o.WatermarkBytes, usage.Total/20)/4 {
		return
	}
	name := path.Join(d.path, reserveFile)
	err = d.fs.Remove(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("a reserve could not be released", "file", name, "error", err)
	}
	if err == nil || d.takeFromStartReserve(d.startReserveSize()/2, 0) {
		d.log.Warn("the disk is full: released a reserve file to start", "directory", d.path)
	}
}

// forecast estimates from the recent samples when a directory will be full. free is the space above the watermark.
// disk.mu is held.
func (ds *dirSet) forecast(d *dataDir, free int64) {
	w, now := &d.disk, time.Now()
	for len(w.samples) > 1 && now.Sub(w.samples[0].at) > forecastSpan {
		w.samples = w.samples[1:]
	}
	w.samples = append(w.samples, diskSample{now, free})
	first := w.samples[0]
	var f diskForecast
	f.fullIn, f.filling = fullIn(now.Sub(first.at), first.usable-free, free)
	f.filling = f.filling && isTrend(w.samples)
	f.foreign = f.filling && d.growth.isBelow(float64(first.usable-free)/now.Sub(first.at).Seconds()/2)
	w.forecast.Store(&f)
	if f.filling && f.fullIn < forecastWarnBelow && free > 0 && now.Sub(w.warned) >= time.Hour {
		w.warned = now
		ds.log.Warn("a log directory is filling up", "directory", d.path, "full_in", f.fullIn.Round(time.Minute),
			"bytes_left", free, "filled_by", d.growth.describe(float64(free)/f.fullIn.Seconds()))
	}
}

// isTrend tells growth from a burst, such as a download by another program. It must have lasted for half of forecastSpan, or have
// taken a tenth of the free space.
func isTrend(samples []diskSample) bool {
	const minutes = int64(forecastSpan / time.Minute)
	first, free := samples[0], samples[len(samples)-1].usable
	used, growing := first.usable-free, int64(0)
	for _, s := range samples {
		if s.at.Sub(first.at) >= time.Minute {
			if first.usable-s.usable > used/minutes/4 { // a trickle does not prolong a burst
				growing++
			}
			first = s
		}
	}
	return growing >= minutes/2 || used >= free/10
}

// fullIn returns when the free space runs out, if used bytes are added in every span. It returns false if usage is not
// growing, if span is too short to tell, or if that is over a year away.
func fullIn(span time.Duration, used, free int64) (time.Duration, bool) {
	if span < time.Minute || used <= 0 {
		return 0, false
	}
	seconds := float64(max(free, 0)) / (float64(used) / span.Seconds())
	if seconds > (365 * 24 * time.Hour).Seconds() {
		return 0, false
	}
	return time.Duration(seconds * float64(time.Second)), true
}

// reserveFailed reports once that a reserve could not be written, and returns false. The next check retries. disk.mu is
// held.
func (d *dataDir) reserveFailed(err error) bool {
	if !vfs.Exhausted(err) && !d.disk.unwritable {
		d.disk.unwritable = true
		d.log.Warn("could not write the reserve file", "directory", d.path, "error", err)
	}
	return false
}
