package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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

// Mark is the byte order mark.
const Mark = "\ufeff"

// ToUTF8 converts a text that begins with a byte order mark, and removes the mark. keeps I1 and I2
func ToUTF8(raw []byte) ([]byte, error) {
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), raw)
	return text, err
}

// Decode is ToUTF8 for a file that must be text in one encoding. marked reports whether it began with a byte order mark.
func Decode(raw []byte) (text []byte, marked bool, err error) {
	if text, err = ToUTF8(raw); err != nil {
		return nil, false, err
	}
	marked = !bytes.Equal(text, raw)
	before, _, hasLaterMark := bytes.Cut(text, []byte(Mark))
	switch {
	case bytes.IndexByte(text, 0) >= 0:
		return nil, false, errors.New("the file has a zero byte, as in UTF-16 without a byte order mark: save it as UTF-8")
	case hasLaterMark:
		return nil, false, fmt.Errorf("line %d has a byte order mark, as when files are joined: save the parts as UTF-8 without one",
			bytes.Count(before, []byte("\n"))+1)
	case isUTF16(raw) && bytes.Contains(text, []byte(replacement)):
		return nil, false, errors.New("the file is cut off, or joins files with different encodings: save it as UTF-8")
	}
	return text, marked, nil
}

// isUTF16 reports whether a text begins with one of the byte order marks of UTF-16.
func isUTF16(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte("\xff\xfe")) || bytes.HasPrefix(raw, []byte("\xfe\xff"))
}
