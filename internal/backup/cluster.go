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

// A Cluster is the source of a backup or the target of a restore. It never retries a single request, because a consistent point
// depends on which broker answered, and on whether an answer was lost. Callers retry whole steps instead.
type Cluster struct {
	*client.Direct
	Patience time.Duration // how long a step may fail without progress; 0 means defaultPatience
}

// NewCluster returns a Cluster that connects through pool, starting with the bootstrap addresses in seeds.
func NewCluster(pool client.Pool, seeds []string) *Cluster {
	return &Cluster{Direct: &client.Direct{Pool: pool, Seeds: seeds}}
}

// responseError is requestError for the error code and message of a response. It returns nil for code 0. message may be nil.
func responseError(code int16, message *string, what string, args ...any) error {
	return requestError(client.BrokerError(code, cmp.Or(message, new(""))), what, args...)
}

// requestError prefixes a Kafka error with a description of the request, and marks it as transient if a retry may succeed.
// It returns nil and any other error unchanged.
func requestError(err error, what string, args ...any) error {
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

// retry calls try until it succeeds, returns an error that is not transient, or has failed for c.Patience without progress.
// progress, which may be nil, returns a number that changes whenever the work advances.
func (c *Cluster) retry(ctx context.Context, progress func() int64, try func() error) error {
	err := client.Retry{Patience: cmp.Or(c.Patience, defaultPatience), Progress: progress}.Do(ctx, try)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// obeyThrottle waits for the throttle time of a response.
func obeyThrottle(ctx context.Context, d time.Duration) error {
	timing.Sleep(ctx, d)
	return context.Cause(ctx)
}

// askPrivate sends a private.BackupKey request to a broker.
func (c *Cluster) askPrivate(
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
	return resp, responseError(resp.Code, &resp.Message, "broker %s", address)
}

// view returns the metadata of all topics.
func (c *Cluster) view(ctx context.Context) (*client.View, error) {
	return c.viewBy(ctx, c.AnyBroker())
}

// viewBy returns the metadata of all topics as one broker knows it, and remembers the brokers' addresses for later requests.
func (c *Cluster) viewBy(ctx context.Context, broker client.Requests) (*client.View, error) {
	v, err := broker.View(ctx)
	if err != nil {
		return nil, requestError(err, "reading the metadata")
	}
	if len(v.Brokers) == 0 {
		return nil, client.Transientf("the cluster has no live broker")
	}
	c.Remember(v)
	return v, nil
}

// findUnsupportedBroker returns the address of a broker that does not support private.BackupKey, or "" if all brokers do.
// Such a broker closes the connection. So does a broker that crashes, but not twice in a row while it answers ApiVersions.
func (c *Cluster) findUnsupportedBroker(ctx context.Context, v *client.View) (string, error) {
	for _, address := range v.Addresses() {
		for disconnects := 1; ; disconnects++ {
			_, err := c.askPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
			if err == nil {
				break
			}
			if !client.IsTransient(err) {
				return "", err
			}
			if _, err := c.At(address).APIs(ctx, "apiVersions"); err != nil {
				return "", requestError(err, "listing the APIs")
			}
			if disconnects == 2 {
				return address, nil
			}
		}
	}
	return "", nil
}

// describe returns all topics that a Quire broker knows, including those that the ACLs hide from the client.
func (c *Cluster) describe(ctx context.Context, address string) (map[string]private.BackupTopic, error) {
	resp, err := c.askPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
	if err != nil {
		return nil, err
	}
	topics := map[string]private.BackupTopic{}
	for _, t := range resp.Topics {
		topics[t.Name] = t
	}
	return topics, nil
}

// setState changes the cluster's default broker configs in one atomic request. A nil value deletes its config.
func (c *Cluster) setState(ctx context.Context, values map[string]*string) error {
	var changes client.ConfigChanges
	for key, value := range values {
		changes.Add(kmsg.ConfigResourceTypeBroker, "", key, value)
	}
	err := c.AnyBroker().AlterConfigs(ctx, changes)
	return requestError(err, "changing the cluster's configs, which needs Alter and AlterConfigs on it")
}

// fetch reads from one leader into buffer.
func (c *Cluster) fetch(
	ctx context.Context, address string, buffer *[]byte, bytesMax int32, positions ...client.FetchPosition,
) (*kmsg.FetchResponse, error) {
	const topicNamesMax = 12 // the last version of Fetch that identifies topics by name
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
	return resp, responseError(resp.ErrorCode, nil, "fetching from %s", address)
}
