package wire

import (
	"cmp"
	"encoding/binary"
)

// A Reader decodes the primitive types of a request without copying. After truncated or invalid input, every read
// returns zero and Err reports it.
type Reader struct {
	Src      []byte // what is left
	Flexible bool   // lengths are compact, and structures end in tags
	err      error
}

// Reader returns a Reader of the request's body.
func (r *Request) Reader() Reader { return Reader{Src: r.Body, Flexible: r.flexible} }

// Err is nil if everything read so far was valid. Bytes after the end of a request are not an error.
func (r *Reader) Err() error { return r.err }

// fail keeps the first error.
func (r *Reader) fail(err error) { r.err, r.Src = cmp.Or(r.err, err), nil }

// Bytes takes the next n bytes.
func (r *Reader) Bytes(n int) []byte {
	if n < 0 || n > len(r.Src) {
		r.fail(errShort)
		return nil
	}
	b := r.Src[:n:n]
	r.Src = r.Src[n:]
	return b
}

func (r *Reader) Int8() int8 {
	if b := r.Bytes(1); b != nil {
		return int8(b[0])
	}
	return 0
}

func (r *Reader) Int16() int16 {
	if b := r.Bytes(2); b != nil {
		return int16(binary.BigEndian.Uint16(b))
	}
	return 0
}

func (r *Reader) Int32() int32 {
	if b := r.Bytes(4); b != nil {
		return int32(binary.BigEndian.Uint32(b))
	}
	return 0
}

func (r *Reader) Int64() int64 {
	if b := r.Bytes(8); b != nil {
		return int64(binary.BigEndian.Uint64(b))
	}
	return 0
}

func (r *Reader) UUID() (id [16]byte) {
	copy(id[:], r.Bytes(16))
	return id
}

// Uvarint reads at most five bytes, 32 bits.
func (r *Reader) Uvarint() uint32 {
	v, n := binary.Uvarint(r.Src)
	if n <= 0 || n > 5 || v > 1<<32-1 {
		r.fail(errShort)
		return 0
	}
	r.Src = r.Src[n:]
	return uint32(v)
}

// length reads the length of an array or of bytes: -1 for null.
func (r *Reader) length() int {
	if r.Flexible {
		return int(r.Uvarint()) - 1
	}
	n := int(r.Int32())
	if n < -1 {
		r.fail(errShort)
		return 0
	}
	return n
}

// ArrayLen reads the length of an array whose elements take at least elementMin bytes. It rejects a length that cannot
// fit, so callers may loop over it. Null counts as empty.
func (r *Reader) ArrayLen(elementMin int) int {
	n := r.length()
	if n > 0 && n > len(r.Src)/elementMin {
		r.fail(errShort)
		return 0
	}
	return max(n, 0)
}

// NullableBytes returns the bytes without copying. They are nil only for null.
func (r *Reader) NullableBytes() []byte {
	n := r.length()
	if r.err != nil || n < 0 {
		return nil
	}
	if n == 0 {
		return []byte{}
	}
	return r.Bytes(n)
}

// NullableString returns the string without copying, and false for null.
func (r *Reader) NullableString() (string, bool) {
	var n int
	if r.Flexible {
		n = int(r.Uvarint()) - 1
	} else {
		n = int(r.Int16())
	}
	if n > StringBytesMax {
		r.fail(ErrLongString) // keeps I12
	}
	if r.err != nil || n < 0 {
		return "", false
	}
	return viewString(r.Bytes(n)), true
}

// String returns a non-null string without copying.
func (r *Reader) String() string {
	s, ok := r.NullableString()
	if !ok {
		r.fail(errShort)
	}
	return s
}

// Tags calls each for every tagged field at the end of a structure; without flexible types there are none.
func (r *Reader) Tags(each func(tag uint32, value []byte)) {
	if !r.Flexible {
		return
	}
	for n := r.Uvarint(); n > 0 && r.err == nil; n-- {
		tag := r.Uvarint()
		value := r.Bytes(int(r.Uvarint()))
		if r.err == nil && each != nil {
			each(tag, value)
		}
	}
}

// SkipTags skips the tagged fields of a structure, whether or not Flexible is set.
func (r *Reader) SkipTags() {
	for n := r.Uvarint(); n > 0 && r.err == nil; n-- {
		r.Uvarint()
		r.Bytes(int(r.Uvarint()))
	}
}
