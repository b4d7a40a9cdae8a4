package wire

import "encoding/binary"

// These functions encode the fields of hand-written responses. flexible selects the compact forms of KIP-482.

func AppendArrayLen(dst []byte, n int, flexible bool) []byte {
	if flexible {
		return binary.AppendUvarint(dst, uint64(n)+1)
	}
	return binary.BigEndian.AppendUint32(dst, uint32(n))
}

// AppendNullArray appends a null array.
func AppendNullArray(dst []byte, flexible bool) []byte {
	if flexible {
		return append(dst, 0)
	}
	return binary.BigEndian.AppendUint32(dst, 1<<32-1)
}

// AppendBytesLen appends the length prefix of bytes that the caller adds.
func AppendBytesLen(dst []byte, n int, flexible bool) []byte { return AppendArrayLen(dst, n, flexible) }

// AppendString appends s, and shortens it if the protocol requires that. keeps I12
func AppendString(dst []byte, s string, flexible bool) []byte {
	s = shorten(s)
	if flexible {
		dst = binary.AppendUvarint(dst, uint64(len(s))+1)
	} else {
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	}
	return append(dst, s...)
}

// AppendNullableString appends s, or null if null is set.
func AppendNullableString(dst []byte, s string, null, flexible bool) []byte {
	switch {
	case !null:
		return AppendString(dst, s, flexible)
	case flexible:
		return append(dst, 0)
	}
	return binary.BigEndian.AppendUint16(dst, 1<<16-1)
}

// AppendNoTags ends a flexible structure without tagged fields.
func AppendNoTags(dst []byte, flexible bool) []byte {
	if flexible {
		return append(dst, 0)
	}
	return dst
}
