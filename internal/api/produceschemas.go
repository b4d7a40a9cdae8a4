package api

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// A schemaValidator is the replica.SchemaValidator of one produce request.
type schemaValidator struct {
	registry   *schemaregistry.Registry
	request    *wire.Request
	deadline   time.Time                  // of all waits for the registry; zero before the first
	validation *schemaregistry.Validation // of the current batch
}

func (v *schemaValidator) Begin(topic string, subjects storage.SubjectStrategies) record.SchemaCheck {
	v.validation = v.registry.Validation(topic, subjects.Key, subjects.Value)
	return v.validation
}

func (v *schemaValidator) LookUp(ctx context.Context) (again bool) {
	if !v.validation.NeedsLookup() {
		return false
	}
	if v.deadline.IsZero() {
		v.deadline = time.Now().Add(schemaregistry.ValidationPatience)
	}
	ctx, cancel := context.WithDeadline(ctx, v.deadline)
	defer cancel()
	v.validation.Release()
	v.request.Waits()
	return v.validation.Learn(ctx)
}

func (v *schemaValidator) Finish(appended bool) error {
	return v.validation.Finish(v.request.Session(), appended)
}

func (v *schemaValidator) Release() { v.validation.Release() }
