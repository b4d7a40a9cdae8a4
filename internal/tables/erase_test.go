package tables_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
)

// An earlyRequest shows an erase request that the leaders do not have, so they still send its records.
type earlyRequest struct {
	client.Pool
	request erasedkeys.Request
}

func (e earlyRequest) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	if req.Key() == private.BackupKey {
		listed := private.BackupResponse{Erasures: map[string]json.RawMessage{"early": must.Get(json.Marshal(e.request))}}
		return &private.Message{APIKey: private.BackupKey, Body: must.Get(json.Marshal(listed))}, nil
	}
	resp, err := e.Pool.Request(ctx, address, req)
	if described, ok := resp.(*kmsg.DescribeConfigsResponse); ok {
		stamp := kmsg.DescribeConfigsResponseResourceConfig{Name: erasedkeys.StampConfig, Value: new("1")}
		described.Resources[0].Configs = append(described.Resources[0].Configs, stamp)
	}
	return resp, err
}

// keeps I6
func TestALeaderThatLacksARequestAddsNoErasedRow(t *testing.T) {
	t.Parallel()
	w, b := newWorld(t, startCluster(t), "t"), newBucket()
	w.produce("bob", "bob", "bob", "ann")
	w.erased[w.committed[3].String()] = true
	digest := erasedkeys.DigestOf("salt", []byte("ann"))
	w.cluster.Pool = earlyRequest{w.cluster.Pool, erasedkeys.Request{
		TopicID: must.Get(w.cluster.View(t.Context())).Topics["t"].TopicID, Salt: "salt", Digests: digest[:],
		Ends: []erasedkeys.Position{{Offset: 2}, {Offset: 1}, {Offset: 1}},
	}}
	w.catchUp(b)
	w.produce("bob", "bob", "ann") // the next pass reads the erased record again, behind the last row
	w.catchUp(b)
	w.checkComplete(b)
}
