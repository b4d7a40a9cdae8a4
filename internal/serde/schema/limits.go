package schema

import (
	"fmt"
	"unicode"
)

// The limits of a schema, for the registry and for those who decode by it.
const (
	TextBytesMax = 2 << 20
	// The next two count the schemas that it refers to, directly or not.
	ReferencesMax     = 1000
	ReferenceBytesMax = 8 << 20
)

// CheckReferences applies ReferencesMax and ReferenceBytesMax.
func CheckReferences(count, bytes int) error {
	if count > ReferencesMax || bytes > ReferenceBytesMax {
		return fmt.Errorf("it refers to more than %d schemas, or to more than %d MiB", ReferencesMax, ReferenceBytesMax>>20)
	}
	return nil
}

// FreeBytes is what parsing may take outside the memory budget, so that the lookups of serializers never wait for memory.
const FreeBytes = 1 << 20

// textCopies counts the copies that parsing makes of a text, such as its canonical form.
const textCopies = 8

// tokenBytes is about what a word or a punctuation mark takes while its schema is parsed, by the API's name for the language.
var tokenBytes = map[string]int64{"AVRO": 64, "JSON": 128, "PROTOBUF": 320}

// ParsedBytes estimates the memory that parsing takes. The length of a text says little, since a token can be a single byte.
func ParsedBytes(language string, sources ...Source) (bytes int64) {
	for _, s := range sources {
		bytes += countTokens(s.Text)*tokenBytes[language] + textCopies*int64(len(s.Text))
	}
	return bytes
}

func countTokens(text string) (tokens int64) {
	inWord := false
	for _, r := range text {
		letter := unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' || r == '"'
		if !unicode.IsSpace(r) && (!letter || !inWord) {
			tokens++
		}
		inWord = letter
	}
	return tokens
}
