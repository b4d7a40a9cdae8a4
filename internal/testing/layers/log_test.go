package layers

import (
	"reflect"
	"testing"

	"github.com/quire-log/quire/internal/storage"
)

// A feature reaches the log through its batch filter, its retention floor or the segment API, and adds no method to it.
func TestLogStaysSmall(t *testing.T) {
	const methodsMax = 60
	if n := reflect.TypeFor[*storage.Log]().NumMethod(); n > methodsMax {
		t.Errorf("storage.Log has %d exported methods, and may have %d", n, methodsMax)
	}
}
