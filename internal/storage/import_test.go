package storage_test

import (
	"context"

	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func init() {
	storage.Consume = storagetest.Consume
	storage.ExplainRetention = func(l *storage.Log) any { return inspect.Retention(l, nil, l.Config(), l.EndOffset(), 0) }
	storage.Damage = func(l *storage.Log) (found []string, _ error) {
		damage, err := scrub.Verify(context.Background(), l, nil)
		for _, d := range damage {
			found = append(found, d.String())
		}
		return found, err
	}
}
