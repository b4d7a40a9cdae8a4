package textfile

import (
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
	text, _, err := Decode(raw)
	if err != nil {
		return nil, err
	}
	if !utf8.Valid(text) {
		return nil, errors.New("the file is not UTF-8 text, or joins files with different encodings: save it as UTF-8")
	}
	lines := strings.Split(lineBreaks.Replace(strings.TrimSuffix(string(text), endOfFile)), "\n")
	// Lines that were appended in another encoding are valid UTF-16 too, but never end in a line break or a Latin letter.
	if last, size := utf8.DecodeLastRune(text); isUTF16(raw) && size > 0 && last > unicode.MaxLatin1 {
		return nil, fmt.Errorf("the file starts as UTF-16, but its last line, %d, may be in another encoding: save it as UTF-8", len(lines))
	}
	return lines, nil
}
