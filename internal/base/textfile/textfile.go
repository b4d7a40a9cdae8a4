package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"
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

// mark is the byte order mark.
const mark = "\ufeff"

// Decode removes byte order marks and converts UTF-16 to UTF-8. unicode reports whether the file starts as either.
// Files that were joined have a mark at the start of later lines too.
func Decode(raw []byte) (text []byte, unicode bool, err error) {
	if bytes.HasPrefix(raw, []byte("\xff\xfe\x00\x00")) || bytes.HasPrefix(raw, []byte("\x00\x00\xfe\xff")) {
		return nil, false, errors.New("the file is UTF-32: save it as UTF-8")
	}
	order, isUTF16 := utf16Order(raw)
	switch {
	case isUTF16 && len(raw)%2 != 0:
		return nil, false, errors.New("the file starts as UTF-16 but has an odd number of bytes: save it as UTF-8")
	case isUTF16:
		return withoutMarks(decodeUTF16(raw, order)), true, nil
	case bytes.HasPrefix(raw, []byte(mark)):
		return withoutMarks(raw), true, nil
	case utf8.Valid(raw):
		return withoutMarks(raw), false, nil
	}
	return raw, false, nil
}

// utf16Order recognises UTF-16 by its mark, or by the zero bytes of its first two characters.
func utf16Order(raw []byte) (_ binary.ByteOrder, isUTF16 bool) {
	switch {
	case bytes.HasPrefix(raw, []byte("\xff\xfe")):
		return binary.LittleEndian, true
	case bytes.HasPrefix(raw, []byte("\xfe\xff")):
		return binary.BigEndian, true
	case len(raw) >= 4 && raw[0] != 0 && raw[1] == 0 && raw[2] != 0 && raw[3] == 0:
		return binary.LittleEndian, true
	case len(raw) >= 4 && raw[0] == 0 && raw[1] != 0 && raw[2] == 0 && raw[3] != 0:
		return binary.BigEndian, true
	}
	return nil, false
}

// decodeUTF16 follows each mark, since joined files may differ in their byte order.
func decodeUTF16(raw []byte, order binary.ByteOrder) []byte {
	units := make([]uint16, len(raw)/2)
	for i := range units {
		unit := raw[2*i : 2*i+2]
		if marked, isMark := utf16Order(unit); isMark {
			order = marked
		}
		units[i] = order.Uint16(unit)
	}
	return []byte(string(utf16.Decode(units)))
}

// withoutMarks removes the marks at the start of lines. An empty file among joined ones leaves several in a row.
func withoutMarks(text []byte) []byte {
	if !bytes.Contains(text, []byte(mark)) {
		return text
	}
	kept := make([]byte, 0, len(text))
	for {
		before, after, found := bytes.Cut(text, []byte(mark))
		kept, text = append(kept, before...), after
		if !found {
			return kept
		}
		startsLine := len(kept) == 0 || kept[len(kept)-1] == '\n' || kept[len(kept)-1] == '\r'
		if !startsLine && len(text) > 0 {
			kept = append(kept, mark...)
		}
	}
}
