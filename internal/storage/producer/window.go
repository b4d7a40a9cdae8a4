package producer

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A .snapshot file has only the last batch of each producer. Two files beside it have the others, so that a restart or a truncation
// forgets no batch. The .window file has each producer's last five, in version 1, which a node that goes back to 0.8.0 reads too.
// If some producers also have windows of earlier leader epochs, the .earlier.window file has all their batches, in version 2.
// Both are written with each snapshot, and have its offset. Kafka ignores them. Big-endian:
//
//	0         2       6       10
//	+---------+-------+-------+---------+-----
//	| version |  crc  | count | entries |        crc is CRC-32C of everything after it
//	+---------+-------+-------+---------+-----
//
//	entry, 11 bytes and 28 for each of 2 to 20 batches, which are in the order of their offsets; entries rise by producer id:
//	0            8       10        11             +4           +12           +16         +24           +28
//	+------------+-------+---------+--------------+------------+-------------+-----------+-------------+-----
//	| producerId | epoch | batches | lastSequence | lastOffset | offsetDelta | timestamp | leaderEpoch | ...
//	+------------+-------+---------+--------------+------------+-------------+-----------+-------------+-----
//
// Version 1 has no leader epochs.
//
// A file is used only if each producer's last batch matches the snapshot, which Kafka may have replaced.
const (
	windowHeaderSize = 10
	windowEntrySize  = 11
	windowBatchSize  = 28

	windowBatchSizeV1 = 24

	// windowProducersMax bounds the entries. The latest writers are kept, because they are the most likely to retry.
	windowProducersMax = 10_000
	windowBytesMax     = windowHeaderSize + windowProducersMax*(windowEntrySize+sentMax*windowBatchSize)
)

// A producerWindow is an entry of a .window file.
type producerWindow struct {
	id    int64
	epoch int16
	sent  []sentBatch
}

func appendWindow(dst []byte, version uint16, all []producerWindow) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint16(dst, version)
	dst = binary.BigEndian.AppendUint32(dst, 0)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(all)))
	for _, w := range all {
		dst = binary.BigEndian.AppendUint64(dst, uint64(w.id))
		dst = binary.BigEndian.AppendUint16(dst, uint16(w.epoch))
		dst = append(dst, byte(len(w.sent)))
		for _, s := range w.sent {
			dst = binary.BigEndian.AppendUint32(dst, uint32(s.lastSequence))
			dst = binary.BigEndian.AppendUint64(dst, uint64(s.lastOffset))
			dst = binary.BigEndian.AppendUint32(dst, uint32(s.delta))
			dst = binary.BigEndian.AppendUint64(dst, uint64(s.timestamp))
			if version == 2 {
				dst = binary.BigEndian.AppendUint32(dst, uint32(s.leaderEpoch))
			}
		}
	}
	binary.BigEndian.PutUint32(dst[start+2:], crc32.Checksum(dst[start+6:], castagnoli))
	return dst
}

// parseWindow parses a .window file. Its errors are logfile.Malformed.
func parseWindow(b []byte) ([]producerWindow, error) {
	if len(b) < windowHeaderSize {
		return nil, logfile.Malformed("%d bytes are too few for a window file", len(b))
	}
	batchSize := windowBatchSize
	if v := int16(binary.BigEndian.Uint16(b)); v == 1 {
		batchSize = windowBatchSizeV1
	} else if v != 2 {
		return nil, logfile.Malformed("window of version %d", v)
	}
	if got, want := crc32.Checksum(b[6:], castagnoli), binary.BigEndian.Uint32(b[2:]); got != want {
		return nil, logfile.Malformed("crc %08x, want %08x", got, want)
	}
	n := binary.BigEndian.Uint32(b[6:])
	b = b[windowHeaderSize:]
	if int64(n) > int64(len(b)/(windowEntrySize+2*batchSize)) {
		return nil, logfile.Malformed("%d producers in %d bytes", n, len(b))
	}
	all := make([]producerWindow, n)
	for i := range all {
		if len(b) < windowEntrySize {
			return nil, logfile.Malformed("producer %d of %d begins %d bytes before the end", i, n, len(b))
		}
		w := producerWindow{id: int64(binary.BigEndian.Uint64(b)), epoch: int16(binary.BigEndian.Uint16(b[8:]))}
		batches := int(b[10])
		b = b[windowEntrySize:]
		if batches < 2 || batches > sentMax || len(b) < batches*batchSize {
			return nil, logfile.Malformed("%d batches of producer %d in %d bytes", batches, w.id, len(b))
		}
		if i > 0 && w.id <= all[i-1].id {
			return nil, logfile.Malformed("producer %d follows %d", w.id, all[i-1].id)
		}
		w.sent = make([]sentBatch, batches)
		for j := range w.sent {
			s := sentBatch{
				lastSequence: int32(binary.BigEndian.Uint32(b)),
				lastOffset:   Offset(binary.BigEndian.Uint64(b[4:])),
				delta:        int32(binary.BigEndian.Uint32(b[12:])),
				timestamp:    int64(binary.BigEndian.Uint64(b[16:])),
				leaderEpoch:  -1,
			}
			if batchSize == windowBatchSize {
				s.leaderEpoch = int32(binary.BigEndian.Uint32(b[24:]))
			}
			if s.lastSequence < 0 || s.delta < 0 || s.firstOffset() < 0 ||
				j > 0 && s.firstOffset() <= w.sent[j-1].lastOffset {
				return nil, logfile.Malformed("batch %d of producer %d ends at offset %d, %d after its first",
					j, w.id, s.lastOffset, s.delta)
			}
			w.sent[j] = s
			b = b[batchSize:]
		}
		all[i] = w
	}
	if len(b) > 0 {
		return nil, logfile.Malformed("%d bytes follow the last producer", len(b))
	}
	return all, nil
}

// windowList returns the entries for a .window file of the current state.
func (ps *State) windowList() []producerWindow {
	var all []producerWindow
	for _, p := range ps.byID {
		if len(p.sent) > 1 {
			all = append(all, producerWindow{p.id, p.epoch, p.sent})
		}
	}
	if len(all) > windowProducersMax {
		last := func(w producerWindow) Offset { return w.sent[len(w.sent)-1].lastOffset }
		slices.SortFunc(all, func(a, b producerWindow) int { return cmp.Compare(last(b), last(a)) })
		all = all[:windowProducersMax]
	}
	slices.SortFunc(all, func(a, b producerWindow) int { return cmp.Compare(a.id, b.id) })
	return all
}

// saveWindow writes the .window files of the end offset, unless they would be empty, and removes those without a snapshot.
func (ps *State) saveWindow(sync bool) error {
	if err := ps.removeWindows(func(o Offset) bool { return o == ps.end || ps.lacksSnapshot(o) }); err != nil {
		return err
	}
	var latest, long []producerWindow
	for _, w := range ps.windowList() {
		if len(w.sent) > duplicateWindow {
			long = append(long, w)
			w.sent = w.sent[len(w.sent)-duplicateWindow:]
		}
		latest = append(latest, w)
	}
	if len(latest) == 0 {
		return nil
	}
	if ok, err := ps.writeOptional(logfile.WindowSuffix, appendWindow(nil, 1, latest), sync); !ok {
		return err
	}
	ps.windows = append(ps.windows, ps.end)
	if len(long) == 0 {
		return nil
	}
	_, err := ps.writeOptional(logfile.EarlierWindowSuffix, appendWindow(nil, 2, long), sync)
	return err
}

func (ps *State) lacksSnapshot(offset Offset) bool {
	_, found := slices.BinarySearch(ps.snapshots, offset)
	return !found
}

// removeWindows unlinks the .window files whose offset which accepts.
func (ps *State) removeWindows(which func(Offset) bool) error {
	var errs error
	ps.windows = slices.DeleteFunc(ps.windows, func(o Offset) bool {
		if !which(o) {
			return false
		}
		for _, suffix := range []string{logfile.EarlierWindowSuffix, logfile.WindowSuffix} {
			errs = errors.Join(errs, ps.dir.Remove(logfile.Name(o, suffix)))
		}
		return true
	})
	return errs
}

// loadWindow restores the duplicate windows from a file at the end offset, if that exists. note says why the file was rejected.
func (ps *State) loadWindow(suffix string) (note string, err error) {
	name := logfile.Name(ps.end, suffix)
	info, err := ps.dir.FS.Stat(ps.dir.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if info.Size() > windowBytesMax {
		return fmt.Sprintf("%s has %d bytes", name, info.Size()), nil
	}
	b, err := vfs.ReadFile(ps.dir.FS, ps.dir.Path(name))
	if err != nil {
		return "", err
	}
	all, err := parseWindow(b)
	if err != nil {
		return fmt.Sprintf("%s: %v", name, err), nil
	}
	for _, w := range all { // restore nothing unless every entry matches
		p := ps.byID[w.id]
		if p == nil {
			continue // expired since
		}
		if last := w.sent[len(w.sent)-1]; p.epoch != w.epoch || !p.sentLast(last) {
			return fmt.Sprintf("%s belongs to another log: the last batch of producer %d was not the one at offset %d",
				name, w.id, last.lastOffset), nil
		}
	}
	for _, w := range all {
		if p := ps.byID[w.id]; p != nil && len(p.sent) < len(w.sent) {
			p.sent = w.sent
		}
	}
	return "", nil
}

// sentLast reports whether a batch is the producer's last. A snapshot has one timestamp for each producer, which may be a marker's.
func (p *entry) sentLast(b sentBatch) bool {
	if len(p.sent) == 0 {
		return false
	}
	last := p.sent[len(p.sent)-1]
	last.leaderEpoch = b.leaderEpoch // a snapshot has none
	if hasMarker := p.coordinatorEpoch >= 0; hasMarker {
		last.timestamp = b.timestamp
	}
	return last == b
}

// restoreWindow adds the .window files to the snapshot that was just loaded. It removes a file that does not fit, and says why.
func (ps *State) restoreWindow() (notes []string, _ error) {
	if !slices.Contains(ps.windows, ps.end) {
		return nil, nil
	}
	note, err := ps.loadWindow(logfile.WindowSuffix)
	if err != nil {
		return nil, err
	}
	if note != "" {
		notes = []string{"only the last batch of each producer is known: " + note}
		return notes, ps.removeWindows(func(o Offset) bool { return o == ps.end })
	}
	if note, err = ps.loadWindow(logfile.EarlierWindowSuffix); note == "" {
		return nil, err
	}
	notes = []string{"only the last five batches of each producer are known: " + note}
	return notes, ps.dir.Remove(logfile.Name(ps.end, logfile.EarlierWindowSuffix))
}
