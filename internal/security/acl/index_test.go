package acl

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

func changed(t testing.TB, img *metadata.Image, rec kmeta.Record) *metadata.Image {
	next, _, err := metadata.NewReplayer(img).Replay([]kmeta.Record{rec}, img.Offset()+1, 1)
	must.Succeed(t, err)
	return next
}

func aclOn(name, principal string) *metadata.ACL {
	return &metadata.ACL{ID: kmeta.RandomUUID(), ResourceName: name, PatternType: literal, Principal: principal, Host: wildcard}
}

func TestAnUpdatedIndexEqualsANewOne(t *testing.T) {
	r, img := rand.New(rand.NewPCG(1, 1)), metadata.Empty()
	var updated index
	for range 50 {
		for range pick(r, 1, 1, 5, 300) { // an image remembers fewer than 300
			name, before := pick(r, "a", "ab", "b"), img
			var change kmeta.Record = aclOn(name, pick(r, "User:a", "User:b"))
			if named := img.ACLsNamed(name, nil); len(named) > r.IntN(4) {
				change = &kmeta.RemoveAccessControlEntryRecord{ID: pick(r, named...).ID}
			}
			img = changed(t, before, change)
			changed(t, before, aclOn("never committed", "User:a"))
		}
		var fresh index
		fresh.update(img)
		updated.update(img)
		if !reflect.DeepEqual(updated, fresh) {
			t.Fatalf("updated %v, new %v", updated, fresh)
		}
	}
}

func BenchmarkACLChange(b *testing.B) {
	for _, count := range []int{5000, 50_000} {
		b.Run(fmt.Sprint("acls=", count), func(b *testing.B) {
			img := metadata.Empty()
			for i := range count {
				img = changed(b, img, aclOn(fmt.Sprint(i), "User:a"))
			}
			var x index
			x.update(img)
			for b.Loop() {
				a := aclOn("new", "User:a")
				img = changed(b, changed(b, img, a), &kmeta.RemoveAccessControlEntryRecord{ID: a.ID})
				x.update(img)
			}
		})
	}
}
