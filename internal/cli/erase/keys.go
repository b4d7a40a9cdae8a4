package erase

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
)

// keysFileMax bounds a file of keys.
const keysFileMax = 64 << 20

// A key is one key to erase. Messages name it by its origin. keeps I1
type key struct {
	bytes  []byte
	origin string
	quoted bool // it is a line of a file, and in quotes
}

var keyFormats = map[string]func(string) ([]byte, error){
	"text":   func(s string) ([]byte, error) { return []byte(s), nil },
	"hex":    hex.DecodeString,
	"base64": base64.StdEncoding.DecodeString,
}

// A keyList is the distinct keys of a command line.
type keyList struct {
	keys   []key
	format string
	seen   map[string]bool
	// shape describes a file that does not look like one key on each line. Real keys may look like that, so it matters only if no key is
	// found.
	shape string
}

func (l *keyList) add(text, origin string) error {
	decoded, err := keyFormats[l.format](text)
	switch {
	case err != nil:
		return fmt.Errorf("%s is not in %s", origin, l.format)
	case len(decoded) == 0:
		return fmt.Errorf("%s is empty, and an empty key cannot be erased", origin)
	case l.seen[string(decoded)]:
		return nil
	case len(l.keys) == erasedkeys.KeysMax:
		return fmt.Errorf("one request takes at most %d keys: split the file", erasedkeys.KeysMax)
	}
	l.keys, l.seen[string(decoded)] = append(l.keys, key{bytes: decoded, origin: origin}), true
	return nil
}

// addFile adds a key for each line that is not blank. The name - is stdin.
func (l *keyList) addFile(name string, stdin io.Reader) error {
	if name != "-" {
		f, err := os.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		stdin = f
	}
	raw, err := io.ReadAll(io.LimitReader(stdin, keysFileMax+1))
	if err != nil {
		return err
	} else if len(raw) > keysFileMax {
		return fmt.Errorf("the file of keys has more than %d MiB", keysFileMax>>20)
	}
	return l.addLines(raw)
}

func (l *keyList) addLines(raw []byte) error {
	all, err := textfile.Lines(raw)
	if err != nil {
		return fmt.Errorf("%w; for keys that are not plain text, use --key-format hex", err)
	}
	var lines []string
	for i, line := range all {
		trimmed := strings.TrimSpace(line)
		if trimmed == "" {
			continue
		} else if trimmed != line && l.format == "text" {
			return fmt.Errorf("line %d begins or ends with white space: remove it, or use --key-format hex if it is part of the key", i+1)
		}
		before := len(l.keys)
		if err := l.add(trimmed, fmt.Sprint("line ", i+1)); err != nil {
			return err
		} else if len(l.keys) > before {
			l.keys[before].quoted = isQuoted(trimmed)
		}
		lines = append(lines, line)
	}
	if len(lines) == 0 {
		return errors.New("the file has no key")
	}
	l.shape = shapeOf(lines[min(1, len(lines)-1):]) // the first may be a header
	return nil
}

func shapeOf(lines []string) string {
	all := func(has func(string) bool) bool {
		return !slices.ContainsFunc(lines, func(line string) bool { return !has(line) })
	}
	for _, separator := range []string{",", ";", "\t"} {
		if all(func(line string) bool { return strings.Contains(line, separator) && line[0] != '{' }) {
			return fmt.Sprintf("has columns that %q separates", separator)
		}
	}
	if all(isQuoted) {
		return "has its lines in quotes"
	}
	return ""
}

func isQuoted(line string) bool { return len(line) > 1 && line[0] == '"' && line[len(line)-1] == '"' }

// checkShape refuses a file that looks like a spreadsheet's export, unless the records show that their keys look so too.
func (l *keyList) checkShape(found []bool) error {
	const advice = "give one key on each line, as it is in the records"
	if l.shape != "" && !slices.Contains(found, true) {
		return fmt.Errorf("no record has any of the keys, and the file %s: %s", l.shape, advice)
	}
	suspect := ""
	for i, k := range l.keys {
		if k.quoted && found[i] {
			return nil
		} else if k.quoted {
			suspect = cmp.Or(suspect, k.origin)
		}
	}
	if suspect != "" {
		return fmt.Errorf("%s is in quotes, which spreadsheets add, and no record has such a key: %s", suspect, advice)
	}
	return nil
}
