package metadata

import (
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
)

// A node closes the connections of a user whose origin changes.
func TestASnapshotKeepsTheOriginsOfItsUsers(t *testing.T) {
	withUsers := func(names ...string) *Image {
		var records []kmeta.Record
		for _, name := range names {
			records = append(records, &kmeta.UserScramCredentialRecord{Name: name, Mechanism: 1})
		}
		img, _, err := NewReplayer(Empty()).Replay(records, Offset(len(records)), 1)
		if err != nil {
			t.Fatal(err)
		}
		return img
	}
	before := withUsers("kept", "deleted")
	after := withUsers("kept", "new").Succeeding(before)
	if after.ScramOrigin("kept") != before.ScramOrigin("kept") || after.ScramOrigin("deleted") != nil || after.ScramOrigin("new") == nil {
		t.Error("the origins are not those of the users that still exist")
	}
}
