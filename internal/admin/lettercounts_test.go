package admin

import (
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestUnreadLettersOfOtherGroupsAreNotCounted(t *testing.T) {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	var letter record.Record
	for key, value := range map[string]string{"group": "billing", "topic": "t", "partition": "0", "offset": "0"} {
		letter.Headers = append(letter.Headers, record.Header{Key: "__dlq.errors." + key, Value: []byte(value)})
	}
	for range 5 {
		b := record.NewBuilder()
		b.Add(letter)
		batch, err := b.Batch(nil)
		storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
	}
	for group, want := range map[string]WaitingLetters{"billing": {Count: 5}, "mail": {}} {
		var counts letterCounts
		if got := counts.count(l, letterStretch{group: group}, 5, new(int64(1))); got != want {
			t.Errorf("%s: got %+v, want %+v", group, got, want)
		}
	}
}
