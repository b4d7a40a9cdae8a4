package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// defaultPatience is how long a cluster may fail before a command gives up.
	defaultPatience = time.Minute
	// itemsPerRequest bounds the partitions, topics or groups of one request.
	itemsPerRequest = 1000
)

// A Cluster is the source of a backup or the target of a restore. Each request is sent once, and whole steps are repeated:
// a consistent point must know which broker answered, and whether an answer was lost.
type Cluster struct {
	*client.Direct
	Patience time.Duration // how long a step may fail without progress; 0 is a minute
}

// NewCluster returns the cluster that a pool reaches at some addresses.
func NewCluster(pool client.Pool, seeds []string) *Cluster {
	return &Cluster{Direct: &client.Direct{Pool: pool, Seeds: seeds}}
}

// refusal is failure for an error code of a response. message may be nil.
func refusal(code int16, message *string, what string, args ...any) error {
	return failure(client.BrokerError(code, cmp.Or(message, new(""))), what, args...)
}

// failure adds what was asked to a broker's refusal, and marks it as transient if it may pass. It returns any other error as it is.
func failure(err error, what string, args ...any) error {
	code, refused := errors.AsType[*kerr.Error](err)
	if !refused || client.IsTransient(err) {
		return err
	}
	err = fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), err)
	if code.Retriable || code == kerr.ConcurrentTransactions || code == kerr.OffsetOutOfRange {
		return client.Transient(err)
	}
	return err
}

// retry calls try until it succeeds, fails for good, or has failed for the cluster's patience while progress, which may be nil,
// returned the same.
func (c *Cluster) retry(ctx context.Context, progress func() int64, try func() error) error {
	err := client.Retry{Patience: cmp.Or(c.Patience, defaultPatience), Progress: progress}.Do(ctx, try)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// obeyThrottle waits as long as a broker's quota asks for.
func obeyThrottle(ctx context.Context, d time.Duration) error {
	timing.Sleep(ctx, d)
	return context.Cause(ctx)
}

// private sends one of Quire's own requests.
func (c *Cluster) private(
	ctx context.Context, address string, r private.BackupRequest, batches ...[]byte,
) (*private.BackupResponse, error) {
	req, err := r.Encode(batches...)
	if err != nil {
		return nil, err
	}
	got, err := client.Ask[*private.Message](ctx, c.Direct, address, req)
	if err != nil {
		return nil, err
	}
	resp := &private.BackupResponse{}
	if err := json.Unmarshal(got.Body, resp); err != nil {
		return nil, fmt.Errorf("the response of %s: %w", address, err)
	}
	return resp, refusal(resp.Code, &resp.Message, "broker %s", address)
}

// view returns the metadata of all topics.
func (c *Cluster) view(ctx context.Context) (*client.View, error) {
	return c.viewBy(ctx, c.AnyBroker())
}

// viewBy is view from a certain broker. It remembers the brokers' addresses.
func (c *Cluster) viewBy(ctx context.Context, broker client.Requests) (*client.View, error) {
	v, err := broker.View(ctx)
	if err != nil {
		return nil, failure(err, "reading the metadata")
	}
	if len(v.Brokers) == 0 {
		return nil, client.Transientf("the cluster has no live broker")
	}
	c.Remember(v)
	return v, nil
}

// foreignBroker returns the address of a broker that does not know Quire's requests for backups, or "". Such a broker closes the
// connection. So does one that fails, but not twice while it answers other requests.
func (c *Cluster) foreignBroker(ctx context.Context, v *client.View) (string, error) {
	for _, address := range v.Addresses() {
		for refusals := 0; ; {
			_, err := c.private(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
			if err == nil {
				break
			} else if !client.IsTransient(err) {
				return "", err
			}
			if _, err := c.At(address).APIs(ctx, "apiVersions"); err != nil {
				return "", failure(err, "listing the APIs")
			}
			if refusals++; refusals == 2 {
				return address, nil
			}
		}
	}
	return "", nil
}

// describe returns all topics that a broker of Quire knows, whatever the ACLs let the client see.
func (c *Cluster) describe(ctx context.Context, address string) (map[string]private.BackupTopic, error) {
	resp, err := c.private(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
	if err != nil {
		return nil, err
	}
	topics := map[string]private.BackupTopic{}
	for _, t := range resp.Topics {
		topics[t.Name] = t
	}
	return topics, nil
}

// setState sets the cluster's default broker configs, or where a value is nil deletes them, all at once.
func (c *Cluster) setState(ctx context.Context, values map[string]*string) error {
	var changes client.ConfigChanges
	for key, value := range values {
		changes.Add(kmsg.ConfigResourceTypeBroker, "", key, value)
	}
	return failure(c.AnyBroker().AlterConfigs(ctx, changes), "changing the cluster's configs, which needs Alter and AlterConfigs on it")
}

// fetch reads from one leader into buffer.
func (c *Cluster) fetch(
	ctx context.Context, address string, buffer *[]byte, bytesMax int32, positions ...client.FetchPosition,
) (*kmsg.FetchResponse, error) {
	const topicNamesMax = 12 // the last version that names topics
	req := client.NewFetch(bytesMax, fetchWait, positions...)
	version := req.MaxVersion()
	if slices.ContainsFunc(positions, func(p client.FetchPosition) bool { return p.TopicID == [16]byte{} }) {
		version = topicNamesMax
	}
	limited := client.UpTo{Request: req, Version: version}
	resp, err := client.Ask[*kmsg.FetchResponse](peer.WithBuffer(ctx, buffer), c.Direct, address, limited)
	if err != nil {
		return nil, err
	}
	return resp, refusal(resp.ErrorCode, nil, "fetching from %s", address)
}
