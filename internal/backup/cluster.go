package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
)

const (
	// defaultPatience is how long a cluster may fail before a command gives up.
	defaultPatience = time.Minute
	// itemsPerRequest bounds the partitions, topics or groups of one request.
	itemsPerRequest = 1000
)

// A Cluster is the source of a backup or the target of a restore.
type Cluster struct {
	// Pool sends a request to an address, at the highest version that both sides know. It bounds the wait.
	Pool interface {
		Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error)
	}
	Seeds    []string
	Patience time.Duration // 0 is a minute

	known      []string     // the brokers' addresses, as last seen
	unanswered atomic.Int64 // counts the requests that got no response
}

// refusal returns the error of a code, if any. what says what was asked; message may be nil.
func refusal(code int16, message *string, what string, args ...any) error {
	k := kerr.TypedErrorForCode(code)
	if k == nil {
		return nil
	}
	err := fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), k)
	if message != nil && *message != "" {
		err = client.NewError(k, "%s: %s", fmt.Sprintf(what, args...), *message)
	}
	if k.Retriable || k == kerr.ConcurrentTransactions || k == kerr.OffsetOutOfRange {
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

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// upTo limits the version of a request.
type upTo struct {
	kmsg.Request
	version int16
}

func (r upTo) MaxVersion() int16 { return r.version }

func ask[R kmsg.Response](ctx context.Context, c *Cluster, address string, req kmsg.Request) (resp R, _ error) {
	got, err := c.Pool.Request(ctx, address, req)
	if err != nil {
		c.unanswered.Add(1)
		return resp, client.Transient(err)
	}
	return got.(R), nil
}

// askAny asks the first broker that answers.
func askAny[R kmsg.Response](ctx context.Context, c *Cluster, req kmsg.Request) (resp R, err error) {
	for i, address := range slices.Concat(c.known, c.Seeds) {
		if resp, err = ask[R](ctx, c, address, req); err == nil {
			if i > 0 { // so that a broker which hangs costs one wait
				c.known = slices.Insert(slices.DeleteFunc(c.known, func(a string) bool { return a == address }), 0, address)
			}
			break
		}
	}
	return resp, err
}

// private sends one of Quire's own requests.
func (c *Cluster) private(
	ctx context.Context, address string, r private.BackupRequest, batches ...[]byte,
) (*private.BackupResponse, error) {
	req, err := r.Encode(batches...)
	if err != nil {
		return nil, err
	}
	got, err := ask[*private.Message](ctx, c, address, req)
	if err != nil {
		return nil, err
	}
	resp := &private.BackupResponse{}
	if err := json.Unmarshal(got.Body, resp); err != nil {
		return nil, fmt.Errorf("the response of %s: %w", address, err)
	}
	return resp, refusal(resp.Code, &resp.Message, "broker %s", address)
}

// A view is the cluster's metadata at one time.
type view struct {
	clusterID string
	brokers   map[int32]string
	topics    map[string]*kmsg.MetadataResponseTopic // with their partitions in order
}

func joinHostPort(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

func (v *view) addresses() []string { return slices.Sorted(maps.Values(v.brokers)) }

// leader returns the address of a partition's leader.
func (v *view) leader(topic string, partition int32) (address string, epoch int32, _ error) {
	if t := v.topics[topic]; t != nil && int(partition) < len(t.Partitions) {
		if p := t.Partitions[partition]; v.brokers[p.Leader] != "" {
			return v.brokers[p.Leader], p.LeaderEpoch, nil
		}
	}
	return "", 0, client.Transientf("%s-%d has no leader", topic, partition)
}

func (c *Cluster) view(ctx context.Context) (*view, error) {
	resp, err := askAny[*kmsg.MetadataResponse](ctx, c, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	return c.newView(resp)
}

// viewAt returns the metadata that one broker has.
func (c *Cluster) viewAt(ctx context.Context, address string) (*view, error) {
	resp, err := ask[*kmsg.MetadataResponse](ctx, c, address, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return nil, err
	}
	return c.newView(resp)
}

func (c *Cluster) newView(resp *kmsg.MetadataResponse) (*view, error) {
	v := &view{brokers: map[int32]string{}, topics: map[string]*kmsg.MetadataResponseTopic{}}
	if resp.ClusterID != nil {
		v.clusterID = *resp.ClusterID
	}
	for _, b := range resp.Brokers {
		address := joinHostPort(b.Host, b.Port)
		if v.brokers[b.NodeID] = address; !slices.Contains(c.known, address) {
			c.known = append(c.known, address)
		}
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic != nil {
			slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
			v.topics[*t.Topic] = t
		}
	}
	if len(v.brokers) == 0 {
		return nil, client.Transientf("the cluster has no live broker")
	}
	return v, refusal(resp.ErrorCode, nil, "reading the metadata")
}

// foreignBroker returns the address of a broker that does not know Quire's requests for backups, or "". Such a broker closes the
// connection. So does one that fails, but not twice while it answers other requests.
func (c *Cluster) foreignBroker(ctx context.Context, v *view) (string, error) {
	for _, address := range v.addresses() {
		for refusals := 0; ; {
			_, err := c.private(ctx, address, private.BackupRequest{Op: private.BackupDescribe})
			if err == nil {
				break
			} else if !client.IsTransient(err) {
				return "", err
			}
			if _, err := ask[*kmsg.ApiVersionsResponse](ctx, c, address, upTo{kmsg.NewPtrApiVersionsRequest(), 0}); err != nil {
				return "", err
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
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
	for key, value := range values {
		change := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: value}
		if value == nil {
			change.Op = kmsg.IncrementalAlterConfigOpDelete
		}
		resource.Configs = append(resource.Configs, change)
	}
	resp, err := askAny[*kmsg.IncrementalAlterConfigsResponse](ctx, c, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}})
	for i := 0; err == nil && i < len(resp.Resources); i++ {
		err = refusal(resp.Resources[i].ErrorCode, resp.Resources[i].ErrorMessage, "changing the cluster's configs, which needs Alter and AlterConfigs on it")
	}
	return err
}
