package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// endOfFile is what the copy command of Windows appends to the files that it joins.
const endOfFile = "\x1a"

var lineBreaks = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Lines decodes a file with one value on each line. It refuses a file whose lines it would have to guess. keeps I3
func Lines(raw []byte) ([]string, error) {
	_, isUTF16 := utf16Order(raw)
	if isUTF16 && len(raw)%2 != 0 {
		raw = bytes.TrimSuffix(raw, []byte(endOfFile))
	}
	text, _, err := Decode(raw)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, errors.New("the file is not UTF-8 text, or joins files with different encodings: save it as UTF-8")
	}
	lines := strings.Split(lineBreaks.Replace(strings.TrimSuffix(string(text), endOfFile)), "\n")
	for i, line := range lines {
		if strings.Contains(line, mark) {
			return nil, fmt.Errorf("line %d has a byte order mark in it, as when a file without a final line break is joined to another: "+
				"put a line break in its place, or remove it", i+1)
		}
	}
	if isUTF16 && endsInUTF8(raw) {
		return nil, fmt.Errorf("the file starts as UTF-16, but its last line, %d, may be UTF-8: save it as UTF-8", len(lines))
	}
	return lines, nil
}

// endsInUTF8 reports whether the bytes after the last zero byte are text. Read as UTF-16, they would pass for Chinese.
func endsInUTF8(raw []byte) bool {
	tail := raw[bytes.LastIndexByte(raw, 0)+1:]
	isBinary := func(r rune) bool { return unicode.IsControl(r) && !unicode.IsSpace(r) }
	return len(tail) >= 2 && utf8.Valid(tail) && !bytes.ContainsFunc(tail, isBinary)
}
