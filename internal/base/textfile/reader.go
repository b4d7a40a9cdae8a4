package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// replacement is what a decoder writes for bytes that its encoding does not have.
const replacement = "\ufffd"

// ErrOtherEncoding says that the bytes are not text in the encoding that was named.
var ErrOtherEncoding = errors.New("it is not text in the encoding of --encoding")

// FindEncoding returns the encoding that web browsers know by a name.
func FindEncoding(name string) (encoding.Encoding, error) {
	e, err := htmlindex.Get(name)
	if err != nil {
		return nil, fmt.Errorf("there is no encoding %q: give one such as windows-1252, iso-8859-2, shift_jis or utf-16le", name)
	}
	return e, nil
}

// NewReader converts a text to UTF-8. e is its encoding unless it has a byte order mark, and may be nil. NewReader waits for one byte.
func NewReader(r io.Reader, e encoding.Encoding) io.Reader {
	if e != nil {
		return transform.NewReader(r, unicode.BOMOverride(strictDecoder{e.NewDecoder()}))
	}
	text := bufio.NewReader(r)
	first, err := text.Peek(1)
	switch {
	case err != nil:
		return failedReader{err}
	case first[0] < Mark[0]: // BOMOverride would keep a short first line waiting for its third byte
		return text
	}
	return transform.NewReader(text, unicode.BOMOverride(transform.Nop))
}

type failedReader struct{ err error }

func (r failedReader) Read([]byte) (int, error) { return 0, r.err }

// A strictDecoder fails where its decoder would replace bytes.
type strictDecoder struct{ transform.Transformer }

func (d strictDecoder) Transform(dst, src []byte, atEOF bool) (written, read int, err error) {
	written, read, err = d.Transformer.Transform(dst, src, atEOF)
	if i := bytes.Index(dst[:written], []byte(replacement)); i >= 0 {
		return i, read, ErrOtherEncoding
	}
	return written, read, err
}
