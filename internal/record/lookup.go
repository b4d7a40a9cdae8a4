package record

// FindTime returns the offset and timestamp of the first record at or after both from and ms, or -1 and -1. It streams
// a compressed batch, as Validate does; only legacy wrappers are decompressed whole. More than limit decompressed bytes
// are a *TooLargeError.
func (e Entry) FindTime(from Offset, ms int64, limit int) (Offset, int64, error) {
	if e.Magic() != 2 {
		return e.findTimeInSet(from, ms, limit)
	}
	b := e.Batch()
	v := newValidation(b.Codec(), b.Codec(), DefaultLevel)
	defer v.close()
	if err := v.window.open(b, limit); err != nil {
		return -1, -1, err
	}
	var s recordSummary
	for range max(0, b.Count()) {
		whole, fault, err := v.window.next(&s)
		if err == nil && fault == "" {
			if whole {
				v.window.view = v.window.view[s.size:]
			} else {
				v.window.view = v.window.view[s.head:]
				fault, err = v.window.streamRecord(&s, nil, nil)
			}
		}
		if err != nil {
			return -1, -1, err
		}
		if fault != "" {
			return -1, -1, &FormatError{fault}
		}
		offset, timestamp := b.BaseOffset()+Offset(s.offsetDelta), b.BaseTimestamp()+s.timestampDelta
		if b.IsLogAppendTime() {
			timestamp = b.MaxTimestamp()
		}
		if offset >= from && timestamp >= ms {
			return offset, timestamp, nil
		}
	}
	return -1, -1, nil
}

func (e Entry) findTimeInSet(from Offset, ms int64, limit int) (Offset, int64, error) {
	var r Reader
	if err := r.ResetEntry(e, limit); err != nil {
		return -1, -1, err
	}
	for r.Next() {
		if rec := r.Record(); rec.Offset >= from && rec.Timestamp >= ms {
			return rec.Offset, rec.Timestamp, nil
		}
	}
	return -1, -1, r.Err()
}
