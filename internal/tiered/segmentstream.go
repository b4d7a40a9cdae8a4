package tiered

import (
	"context"
	"slices"

	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A segmentStream reads a remote segment sequentially, without the caches. It buffers the blocks of its last read.
type segmentStream struct {
	*tier
	ctx       context.Context
	key       string
	bytes     int64
	manifest  *manifest
	bufferPos int64 // the position of buffer in the segment
	buffer    []byte
}

func (r *segmentStream) bufferEnd() int64 { return r.bufferPos + int64(len(r.buffer)) }

// ReadAt reads in steps, so that the buffer never holds a second copy of a huge batch.
func (r *segmentStream) ReadAt(p []byte, pos int64) (read int, _ error) {
	for step := range slices.Chunk(p, remotelog.ReadMax) {
		n, err := r.readStep(step, pos+int64(read))
		read += n
		if err != nil {
			return read, err
		}
	}
	return read, nil
}

func (r *segmentStream) readStep(p []byte, pos int64) (int, error) {
	firstBlockPos := pos - pos%blockBytes
	if firstBlockPos < r.bufferPos || firstBlockPos > r.bufferEnd() {
		r.bufferPos = firstBlockPos
		r.buffer = r.buffer[:0]
	}
	for r.bufferEnd() < pos+int64(len(p)) {
		kept := copy(r.buffer, r.buffer[firstBlockPos-r.bufferPos:])
		r.buffer = r.buffer[:kept]
		r.bufferPos = firstBlockPos
		if err := r.appendBlock(); err != nil {
			return 0, err
		}
	}
	return copy(p, r.buffer[pos-r.bufferPos:]), nil
}

// appendBlock reads the block that follows the buffer from the store.
func (r *segmentStream) appendBlock() error {
	pos := r.bufferEnd()
	size := int(min(blockBytes, r.bytes-pos))
	grown := slices.Grow(r.buffer, size)[:len(r.buffer)+size]
	if err := r.fetchQuota.Wait(r.ctx, size); err != nil {
		return err
	}
	if err := readChecked(r.ctx, r.store, r.key, pos, r.manifest.Blocks[pos/blockBytes:], grown[len(r.buffer):]); err != nil {
		return err
	}
	r.buffer = grown
	r.fetchedBytes.Add(int64(size))
	return nil
}
