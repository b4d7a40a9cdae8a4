package api

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
)

// appendValidated appends a batch, and checks it against its schemas if its topic demands that.
func (h *Data) appendValidated(
	ctx context.Context, req *wire.Request, w *produceWalk, p *replica.Partition, batch record.Batch,
	subjects storage.SubjectStrategies, o storage.AppendOptions,
) (storage.AppendInfo, error) {
	if subjects == (storage.SubjectStrategies{}) {
		o.NeedsNoSchemas = true
		return p.Append(batch, w.acks, o)
	}
	validation := h.Schemas.Validation(p.TopicPartition().Topic, subjects.Key, subjects.Value)
	defer validation.Release()
	o.Schemas = validation
	a, err := p.Append(batch, w.acks, o)
	for validation.NeedsLookup() {
		if w.registryDeadline.IsZero() {
			w.registryDeadline = time.Now().Add(schemaregistry.ValidationPatience)
		}
		ctx, cancel := context.WithDeadline(ctx, w.registryDeadline)
		validation.Release()
		req.Waits()
		if validation.Learn(ctx) {
			a, err = p.Append(batch, w.acks, o)
		}
		cancel()
	}
	if unavailable := validation.Finish(req.Session(), err == nil); unavailable != nil && err != nil {
		return a, unavailable
	}
	return a, err
}
