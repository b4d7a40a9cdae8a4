package schemaregistry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/security/acl"
)

// This file has the topic's leader store a Merge, so that it cannot replace a version that is registered at the same time. keeps I2

// lateURL is served even by a broker whose registry is off, because a mirror copies the topic all the same.
const lateURL = "/quire/late-records"

var addLateSchemas = permission{what: "add late schemas to", onRegistry: acl.Write}

// ErrPlanAgain is wrapped by an error of Merge.Store after which a new Merge may succeed, or have nothing left to add.
var ErrPlanAgain = errors.New("the late schemas must be merged again")

// A lateRequest has records that were planned for a topic which ended at End.
type lateRequest struct {
	Topic   [16]byte     `json:"topic"`
	End     int64        `json:"end"`
	Records []lateRecord `json:"records"`
}

type lateRecord struct {
	Key   key             `json:"key"`
	Value json.RawMessage `json:"value,omitempty"`
}

// Store appends the records, unless the live topic has changed since it ended at end.
func (m *Merge) Store(ctx context.Context, send Transport, topic kmeta.UUID, end int64) error {
	request := lateRequest{Topic: topic, End: end}
	for _, r := range m.Records {
		late := lateRecord{Value: r.Value}
		if err := json.Unmarshal(r.Key, &late.Key); err != nil {
			return err
		}
		request.Records = append(request.Records, late)
	}
	body, err := marshal(request)
	if err != nil {
		return err
	}
	response, err := send(ctx, Request{Method: http.MethodPost, URL: lateURL, Body: body})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrPlanAgain, err)
	}
	refusal := response.failure()
	if refusal == nil {
		return nil
	}
	switch refusal.Code {
	case http.StatusConflict, codeOutcomeUnknown, codeStoreUnavailable:
		return fmt.Errorf("%w: %s", ErrPlanAgain, refusal.Message)
	case http.StatusNotFound, StatusOff:
		return errors.New("its nodes need Quire 0.9.0 for that")
	}
	return errors.New(refusal.Message)
}

func addLateRecords(c *call) (any, error) {
	if err := c.require(addLateSchemas, ""); err != nil {
		return nil, err
	}
	var request lateRequest
	if err := c.decode(&request); err != nil {
		return nil, err
	}
	if now := c.state.position(); !now.hasTopic() || now.Topic != request.Topic || now.Offset != request.End {
		return nil, errorf(http.StatusConflict, "The schemas have changed meanwhile")
	}
	for _, r := range request.Records {
		if r.Key.Type != schemaKey && r.Key.Type != configKey {
			return nil, errorf(http.StatusBadRequest, "A late record must be a schema or a config")
		}
		if r.Value == nil {
			c.add(r.Key, nil)
		} else {
			c.add(r.Key, r.Value)
		}
	}
	return struct{}{}, nil
}
