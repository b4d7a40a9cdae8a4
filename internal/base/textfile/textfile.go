package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
)

// BytesMax is the size of the largest file that Read accepts.
const BytesMax = 256 << 20

// Read returns the decoded content of a file.
func Read(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, BytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > BytesMax {
		return nil, fmt.Errorf("%s: larger than %d MiB", name, BytesMax>>20)
	}
	text, _, err := Decode(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return text, nil
}

// Decode removes a byte order mark and converts UTF-16 to UTF-8. unicode reports whether it did either.
// UTF-16 without a mark is recognised by the zero bytes of its first two characters.
func Decode(raw []byte) (text []byte, unicode bool, err error) {
	starts := func(mark string) bool { return bytes.HasPrefix(raw, []byte(mark)) }
	var order binary.ByteOrder
	switch {
	case starts("\xef\xbb\xbf"):
		return raw[3:], true, nil
	case starts("\xff\xfe\x00\x00"), starts("\x00\x00\xfe\xff"):
		return nil, false, errors.New("the file is UTF-32: save it as UTF-8")
	case starts("\xff\xfe"):
		order, raw = binary.LittleEndian, raw[2:]
	case starts("\xfe\xff"):
		order, raw = binary.BigEndian, raw[2:]
	case len(raw) >= 4 && raw[0] != 0 && raw[1] == 0 && raw[2] != 0 && raw[3] == 0:
		order = binary.LittleEndian
	case len(raw) >= 4 && raw[0] == 0 && raw[1] != 0 && raw[2] == 0 && raw[3] != 0:
		order = binary.BigEndian
	default:
		return raw, false, nil
	}
	if len(raw)%2 != 0 {
		return nil, false, errors.New("the file starts as UTF-16 but has an odd number of bytes: save it as UTF-8")
	}
	units := make([]uint16, len(raw)/2)
	for i := range units {
		units[i] = order.Uint16(raw[2*i:])
	}
	return []byte(string(utf16.Decode(units))), true, nil
}
