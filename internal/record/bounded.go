package record

import "io"

// A boundedBatch receives the records of a batch that is being re-encoded, after space for its header. Once it exceeds
// its limit it discards further writes, so that the remaining records are still validated.
type boundedBatch struct {
	max   int
	full  bool
	codec Codec
	plain []byte // with codec None
	w     compressor
}

func (o *boundedBatch) open(c Codec, level int, buf []byte, limit int) (err error) {
	o.drop()
	o.max, o.full, o.codec = limit, false, c
	o.plain = append(buf[:0], make([]byte, HeaderSize)...)
	if c != None {
		o.w, err = openCompressor(c, level, o.plain)
	}
	return err
}

func (o *boundedBatch) Write(p []byte) (int, error) {
	switch {
	case o.full:
	case o.w == nil:
		o.plain = append(o.plain, p...)
		o.full = len(o.plain) > o.max
	default:
		if _, err := o.w.Write(p); err != nil {
			return 0, err
		}
		o.full = o.w.size() > o.max
	}
	return len(p), nil
}

// finish returns the batch, whose header is still to be written.
func (o *boundedBatch) finish() ([]byte, error) {
	if o.w == nil {
		return o.plain, nil
	}
	out, err := o.w.finish()
	o.w = nil
	return out, err
}

// drop discards an unfinished batch.
func (o *boundedBatch) drop() {
	if o.w != nil {
		_, _ = o.w.finish()
	}
	o.w, o.plain = nil, nil
}

var _ io.Writer = (*boundedBatch)(nil)
