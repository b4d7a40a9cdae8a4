package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// tagValue returns a tagged field, or nil.
func tagValue(tags *kmsg.Tags, key uint32) (value []byte) {
	tags.Each(func(k uint32, v []byte) {
		if k == key {
			value = v
		}
	})
	return value
}
