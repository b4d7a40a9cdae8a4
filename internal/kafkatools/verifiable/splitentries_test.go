package verifiable

import (
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestSplitEntries(t *testing.T) {
	first, second := clitest.Batch(t, 5, 3, record.None, -1, 0), clitest.Batch(t, 8, 2, record.None, -1, 0)
	both := slices.Concat(first, second)
	for _, test := range []struct {
		name    string
		b       []byte
		entries int
		ok      bool
	}{
		{"nothing", nil, 0, true},
		{"both", both, 2, true},
		{"the second torn", both[:len(both)-1], 1, true},
		{"the first torn", first[:len(first)-1], 0, true},
		{"nonsense", make([]byte, 100), 0, false},
	} {
		entries, err := splitEntries(test.b)
		if len(entries) != test.entries || (err == nil) != test.ok {
			t.Errorf("%s: %d entries, %v", test.name, len(entries), err)
		}
	}
}
