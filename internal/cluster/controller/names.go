package controller

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// metadataTopic is the name of the metadata log. No client may create a topic with that name.
const metadataTopic = "__cluster_metadata"

const topicNameMax = 249 // so that a directory's name, with partition and suffix, fits in 255 bytes

// CheckTopicName returns Kafka's INVALID_TOPIC_EXCEPTION error if name is not a valid topic name.
func CheckTopicName(name string) error {
	invalid := func(format string, args ...any) error {
		return refuse(kerr.InvalidTopicException, "Topic name is invalid: "+fmt.Sprintf(format, args...))
	}
	switch {
	case name == "":
		return invalid("the empty string is not allowed")
	case name == "." || name == "..":
		return invalid("'%s' is not allowed", name)
	case len(name) > topicNameMax && len([]rune(name)) > topicNameMax:
		return invalid("the length of '%s' is longer than the max allowed length %d", name, topicNameMax)
	case strings.ContainsFunc(name, func(r rune) bool { return !legalInTopicName(r) }):
		return invalid("'%s' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'", name)
	}
	return nil
}

func legalInTopicName(r rune) bool {
	letter := (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z')
	digit := r >= '0' && r <= '9'
	return letter || digit || r == '.' || r == '_' || r == '-'
}

// collisionKey returns the same key for topic names that Kafka's metrics cannot tell apart, because they treat '.' as '_'. It returns
// "" for a name with neither character.
func collisionKey(name string) string {
	if !strings.ContainsAny(name, "._") {
		return ""
	}
	return strings.ReplaceAll(name, ".", "_")
}
