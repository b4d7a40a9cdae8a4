package csvfile

import "strings"

// AppendCell appends a text as a cell. It is in quotation marks if it is empty, or a reader could split or trim it. keeps I3
func AppendCell(dst []byte, text string) []byte {
	isPlain := text != "" && !strings.ContainsAny(text, Separators+"\"\r\n\x00\ufeff") && strings.TrimSpace(text) == text
	if isPlain {
		return append(dst, text...)
	}
	dst = append(dst, '"')
	dst = append(dst, strings.ReplaceAll(text, `"`, `""`)...)
	return append(dst, '"')
}
