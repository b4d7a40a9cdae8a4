package private

import "github.com/twmb/franz-go/pkg/kmsg"

// HasTag reports whether a message has a tagged field.
func HasTag(tags *kmsg.Tags, tag uint32) (found bool) {
	tags.Each(func(key uint32, _ []byte) { found = found || key == tag })
	return found
}
