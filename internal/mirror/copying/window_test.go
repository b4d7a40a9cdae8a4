package copying

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/mirror"
)

func TestFetchesGrowOnlyOnALongAndWideLink(t *testing.T) {
	distant := window{roundTrip: 100 * time.Millisecond, bytes: 4 * mirror.FetchBytes, extra: 1}
	for _, c := range []struct {
		window
		took time.Duration
		want int32
	}{
		{window{}, time.Millisecond, mirror.FetchBytes}, {window{}, time.Minute, mirror.FetchBytes},
		{distant, time.Minute, mirror.FetchBytes / 2},
		{distant, 600 * time.Millisecond, 2 * mirror.FetchBytes}, {distant, 100 * time.Millisecond, 3 * mirror.FetchBytes},
	} {
		if got := c.nextSize(2, mirror.FetchBytes, c.took); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
