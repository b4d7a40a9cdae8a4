package storage

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
)

// reservedIDs is how many of the lowest ids Kafka reserves. No random id is among them.
const reservedIDs = 100

func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ParseTopicID parses the text form of an id.
func ParseTopicID(s string) (TopicID, error) {
	var id TopicID
	if len(s) != base64.RawURLEncoding.EncodedLen(len(id)) {
		return TopicID{}, fmt.Errorf("id %.40q has %d characters, want 22", s, len(s))
	}
	// Like Java's decoder, this ignores the four spare bits of the last character.
	n, err := base64.RawURLEncoding.Decode(id[:], []byte(s))
	if err == nil && n != len(id) { // the decoder skips line ends
		err = errors.New("the id contains a line break")
	}
	if err != nil {
		return TopicID{}, fmt.Errorf("id %q: %w", s, err)
	}
	return id, nil
}

// RandomID returns a version 4 UUID for a topic or a directory. Its text never begins with a dash, which a tool would
// take for an option.
func RandomID() TopicID {
	for {
		var id TopicID
		rand.Read(id[:]) // never fails
		id[6] = id[6]&0x0f | 0x40
		id[8] = id[8]&0x3f | 0x80
		if id.String()[0] != '-' {
			return id
		}
	}
}

// Reserved reports whether Kafka reserves the id.
func (id TopicID) Reserved() bool {
	for _, b := range id[:15] {
		if b != 0 {
			return false
		}
	}
	return id[15] < reservedIDs
}

// A TopicID is a topic's uuid; its text is 22 characters of unpadded base64url.
type TopicID [16]byte
