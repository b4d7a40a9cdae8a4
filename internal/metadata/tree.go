package metadata

import (
	"encoding/binary"
	"iter"
	"sync"

	"github.com/tidwall/btree"
)

// A tree is a sorted map whose copies share their nodes.
//
// All trees have the same type of btree.Map. The compiler builds each such type again in every package that can reach an Image, and one
// for each V would add about a second to each.
type tree[V any] struct{ items *btree.Map[string, any] }

// treeDegree gives nodes of 32 items. With 10,000 topics, a change copies two or three nodes.
const treeDegree = 16

func newTree[V any]() tree[V] { return tree[V]{btree.NewMap[string, any](treeDegree)} }

// nodeKey returns the key of a broker or a controller. The keys sort as the ids do.
func nodeKey(id int32) string {
	const signBit = 1 << 31
	var key [4]byte
	binary.BigEndian.PutUint32(key[:], uint32(id)^signBit)
	return string(key[:])
}

// copying is held while a tree is copied, which marks both copies: two Replayers may begin at one image.
// Readers do not look at the mark.
var copying sync.Mutex

func (t tree[V]) Copy() tree[V] {
	copying.Lock()
	defer copying.Unlock()
	return tree[V]{t.items.Copy()}
}

func (t tree[V]) Len() int { return t.items.Len() }

func (t tree[V]) Get(key string) (V, bool) {
	item, _ := t.items.Get(key)
	v, ok := item.(V)
	return v, ok
}

func (t tree[V]) Set(key string, v V) { t.items.Set(key, v) }

func (t tree[V]) Delete(key string) (found bool) {
	_, found = t.items.Delete(key)
	return found
}

// Ascend yields the items whose keys are not below from, in order.
func (t tree[V]) Ascend(from string, yield func(string, V) bool) {
	t.items.Ascend(from, func(key string, item any) bool { return yield(key, item.(V)) })
}

// values goes over a tree in the order of its keys. The tree must not change meanwhile.
func values[V any](t tree[V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		t.items.Scan(func(_ string, item any) bool { return yield(item.(V)) })
	}
}
