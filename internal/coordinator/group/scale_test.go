package group

import (
	"fmt"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
)

func BenchmarkMetadataChange(b *testing.B) {
	for _, groups := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("groups=", groups), func(b *testing.B) {
			w := newWorld(b)
			for i := range groups {
				w.commit(fmt.Sprint(i), "", -1, "orders", 0, 1)
			}
			change := &metadata.Delta{Before: w.image, After: w.image, Deleted: []*metadata.Topic{{Name: "other"}}}
			for b.Loop() {
				w.s.OnImage(w.now, change)
			}
		})
	}
}
