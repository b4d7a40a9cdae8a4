package logfile

import "bytes"

// SectorBytes is the unit that a disk writes whole or not at all.
const SectorBytes = 512

// blankBytesMin is more than the zeros with which a batch can begin or end.
const blankBytesMin = 16

// HasBlankSector reports whether a write of n bytes has only zeros in one of its sectors, as when the power failed before the disk
// had all of them. data is the file's content from pos on, where the write began.
func HasBlankSector(data []byte, pos, n int64) bool {
	for at := int64(0); at < min(n, int64(len(data))); {
		end := min(at+SectorBytes-(pos+at)%SectorBytes, int64(len(data)))
		if end-at >= blankBytesMin && len(bytes.TrimLeft(data[at:end], "\x00")) == 0 {
			return true
		}
		at = end
	}
	return false
}

// NearlyBlank reports whether b has only zeros, or would with one wrong byte.
func NearlyBlank(b []byte) bool {
	if len(b) >= 2 && b[0] != 0 && b[1] != 0 { // spares most sectors the count
		return false
	}
	return bytes.Count(b, []byte{0}) >= len(b)-1
}

// MayLookUnwritten reports whether HasBlankSector could hold for a complete write at pos that has one wrong byte: in any case, or
// only while nothing but zeros follows the write.
func MayLookUnwritten(write []byte, pos int64) (always, whileLast bool) {
	for len(write) > 0 {
		n := min(int(SectorBytes-pos%SectorBytes), len(write))
		whileLast = NearlyBlank(write[:n])
		if whileLast && n >= blankBytesMin {
			return true, false
		}
		write, pos = write[n:], pos+int64(n)
	}
	return false, whileLast
}
