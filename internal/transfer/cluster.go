package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// defaultPatience is how long a cluster may fail before a command gives up.
	defaultPatience = time.Minute
	// ItemsPerRequest bounds the partitions, topics or groups of one request.
	ItemsPerRequest = 1000
	// FetchByNameMax is the last version of Fetch that identifies topics by name.
	FetchByNameMax = 12
	// AnyAddress stands for the first broker that answers, in AskPrivate and Describe.
	AnyAddress = "*"
)

// A Cluster is the source or the target of a copy. It never retries a single request, because a consistent point
// depends on which broker answered, and on whether an answer was lost. Callers retry whole steps instead.
type Cluster struct {
	*client.Direct
	Patience time.Duration // how long a step may fail without progress; 0 means defaultPatience
	// ChoosesGroup, unless it is nil, limits the groups whose offsets are read.
	ChoosesGroup func(string) bool
}

// NewCluster returns a Cluster that connects through pool, starting with the bootstrap addresses in seeds.
func NewCluster(pool client.Pool, seeds []string) *Cluster {
	return &Cluster{Direct: &client.Direct{Pool: pool, Seeds: seeds}}
}

// ResponseError is RequestError for the error code and message of a response. It returns nil for code 0. message may be nil.
func ResponseError(code int16, message *string, what string, args ...any) error {
	return RequestError(client.BrokerError(code, cmp.Or(message, new(""))), what, args...)
}

// RequestError prefixes a Kafka error with a description of the request, and marks it as transient if a retry may succeed.
// It returns nil and any other error unchanged.
func RequestError(err error, what string, args ...any) error {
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

// Retry calls try until it succeeds, returns an error that is not transient, or has failed for c.Patience without progress.
// progress, which may be nil, returns a number that changes whenever the work advances.
func (c *Cluster) Retry(ctx context.Context, progress func() int64, try func() error) error {
	err := client.Retry{Patience: cmp.Or(c.Patience, defaultPatience), Progress: progress}.Do(ctx, try)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// AskPrivate sends a private.BackupKey request to a broker.
func (c *Cluster) AskPrivate(
	ctx context.Context, address string, r private.BackupRequest, batches ...[]byte,
) (*private.BackupResponse, error) {
	req, err := r.Encode(batches...)
	if err != nil {
		return nil, err
	}
	broker := c.At(address)
	if address == AnyAddress {
		broker, address = c.AnyBroker(), "of "+strings.Join(c.Seeds, ",")
	}
	got, err := client.Call[*private.Message](ctx, broker, "backup", req)
	if err != nil {
		return nil, err
	}
	resp := &private.BackupResponse{}
	if err := json.Unmarshal(got.Body, resp); err != nil {
		return nil, fmt.Errorf("the response of %s: %w", address, err)
	}
	return resp, ResponseError(resp.Code, &resp.Message, "broker %s", address)
}

// View returns the metadata of all topics.
func (c *Cluster) View(ctx context.Context) (*client.View, error) {
	return c.ViewBy(ctx, c.AnyBroker())
}

// ViewBy returns the metadata of all topics as one broker knows it, and remembers the brokers' addresses for later requests.
func (c *Cluster) ViewBy(ctx context.Context, broker client.Requests) (*client.View, error) {
	v, err := broker.View(ctx)
	if err != nil {
		return nil, RequestError(err, "reading the metadata")
	}
	if len(v.Brokers) == 0 {
		return nil, client.Transientf("the cluster has no live broker")
	}
	c.Remember(v)
	return v, nil
}

// FindUnsupportedBroker returns the address of a broker that does not support private.BackupKey, or "" if all brokers do.
// Such a broker closes the connection. So can a crash or a bad network, but hardly several times in a row while ApiVersions is answered.
func (c *Cluster) FindUnsupportedBroker(ctx context.Context, v *client.View) (string, error) {
	const disconnectsMax = 4
	for _, address := range v.Addresses() {
		for disconnects := 1; ; disconnects++ {
			_, err := c.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
			if err == nil {
				break
			}
			if !client.IsTransient(err) {
				return "", err
			}
			if _, err := c.At(address).APIs(ctx, "apiVersions"); err != nil {
				return "", RequestError(err, "listing the APIs")
			}
			if disconnects == disconnectsMax {
				return address, nil
			}
		}
	}
	return "", nil
}

// Describe returns all topics that a Quire broker knows, including those that the ACLs hide from the client.
func (c *Cluster) Describe(ctx context.Context, address string) (map[string]private.BackupTopic, error) {
	resp, err := c.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
	if err != nil {
		return nil, err
	}
	topics := map[string]private.BackupTopic{}
	for _, t := range resp.Topics {
		topics[t.Name] = t
	}
	return topics, nil
}

// SetState changes the cluster's default broker configs in one atomic request. A nil value deletes its config.
func (c *Cluster) SetState(ctx context.Context, values map[string]*string) error {
	var changes client.ConfigChanges
	for key, value := range values {
		changes.Add(kmsg.ConfigResourceTypeBroker, "", key, value)
	}
	err := c.AnyBroker().AlterConfigs(ctx, changes)
	return RequestError(err, "changing the cluster's configs, which needs Alter and AlterConfigs on it")
}

// Fetch sends a fetch to one leader, and reads the response into buffer. It identifies the topics by name unless all have ids.
// A version in req is the highest to use.
func (c *Cluster) Fetch(ctx context.Context, address string, buffer *[]byte, req *kmsg.FetchRequest) (*kmsg.FetchResponse, error) {
	version := cmp.Or(req.Version, req.MaxVersion())
	if slices.ContainsFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == [16]byte{} }) {
		version = min(version, FetchByNameMax)
	}
	limited := client.UpTo{Request: req, Version: version}
	resp, err := client.Ask[*kmsg.FetchResponse](peer.WithBuffer(ctx, buffer), c.Direct, address, limited)
	if err != nil {
		return nil, err
	}
	return resp, ResponseError(resp.ErrorCode, nil, "fetching from %s", address)
}

// InParallel calls do for all items at the same time. It returns the first permanent error, or else the first transient one.
func InParallel[T any](items []T, do func(int, T) error) (first error) {
	indexes := make([]int, len(items))
	for i := range indexes {
		indexes[i] = i
	}
	pending := scatter.Ask(indexes, len(items), func(i int) (struct{}, error) { return struct{}{}, do(i, items[i]) })
	for _, got := range pending.Gather() {
		first = Worse(first, got.Err)
	}
	return first
}

// Worse returns the first of two errors, unless it is nil, or only the second is permanent.
func Worse(first, second error) error {
	if first == nil || (client.IsTransient(first) && second != nil && !client.IsTransient(second)) {
		return second
	}
	return first
}
