package copying

import (
	"context"
	"slices"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
)

// A brokerWatch asks one broker of the source after another, so that a large cluster does not send all its metadata many times.
type brokerWatch struct {
	*Copier
	turn int
}

func (w *brokerWatch) askNext(ctx context.Context) error {
	var used *client.View
	w.locked(func() { used = w.view })
	if used == nil || w.Source.Brokers > 0 {
		return nil
	}
	addresses := mirror.Sorted(used.Addresses(), w.Source.Seeds)
	w.turn++
	address := addresses[w.turn%len(addresses)]
	other, err := w.Source.Quick.At(address).View(ctx)
	if err == nil && mirror.IsNewer(other, address, used) {
		w.Source.Favor(address)
		mirror.Signal(w.refreshDue)
	}
	if !slices.Contains(used.Addresses(), address) {
		return nil
	}
	return w.Source.Blame(err)
}
