package manage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/security/quota"
)

// The types of a quota's entity.
const (
	QuotaUser   = "user"
	QuotaClient = "client-id"
	QuotaIP     = "ip"
)

// A QuotaEntity says whom a quota limits. It maps each entity type that it uses to a name, or to nil for the default of that type.
type QuotaEntity map[string]*string

// String is a phrase such as "All users" or "User alice, client id shop".
func (e QuotaEntity) String() string {
	var parts []string
	for _, t := range []struct{ key, one, all string }{
		{QuotaUser, "user", "all users"}, {QuotaClient, "client id", "all clients"}, {QuotaIP, "IP address", "all IP addresses"},
	} {
		switch name, used := e[t.key]; {
		case name != nil:
			parts = append(parts, t.one+" "+*name)
		case used:
			parts = append(parts, t.all)
		}
	}
	if parts == nil {
		return "Nobody"
	}
	text := strings.Join(parts, ", ")
	return strings.ToUpper(text[:1]) + text[1:]
}

// IsDefault reports whether the entity has only defaults, so that its quota limits everybody who has no more specific one.
func (e QuotaEntity) IsDefault() bool {
	for _, name := range e {
		if name != nil {
			return false
		}
	}
	return true
}

// A Quota is the limits of one entity, by key, such as producer_byte_rate.
type Quota struct {
	Entity QuotaEntity        `json:"entity"`
	Values map[string]float64 `json:"values"`
}

// Quotas returns the quotas in a response, ordered by entity.
func Quotas(resp *kmsg.DescribeClientQuotasResponse) []Quota {
	all := []Quota{}
	for _, e := range resp.Entries {
		q := Quota{QuotaEntity{}, map[string]float64{}}
		for _, part := range e.Entity {
			q.Entity[part.Type] = part.Name
		}
		for _, v := range e.Values {
			q.Values[v.Key] = v.Value
		}
		all = append(all, q)
	}
	slices.SortFunc(all, func(a, b Quota) int { return strings.Compare(a.Entity.String(), b.Entity.String()) })
	return all
}

func isByteRate(key string) bool { return key == string(quota.Produce) || key == string(quota.Fetch) }

// ParseQuota reads a limit. A byte rate takes a size, such as 10MiB or 10MiB/s.
func ParseQuota(key, text string) (float64, error) {
	unit := "/s"
	if key == string(quota.RequestTime) {
		unit = "%"
	}
	text = strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(text), unit))
	if isByteRate(key) {
		n, err := units.ParseSize(text)
		return float64(n), err
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, fmt.Errorf("%.40q is not a number: write it like 50", text)
	}
	return n, nil
}

// FormatQuota writes a limit with its unit, such as "10 B/s" or "50%".
func FormatQuota(key string, value float64) string {
	number := strconv.FormatFloat(value, 'f', -1, 64)
	switch {
	case isByteRate(key) && value < math.MaxInt64:
		return units.FormatSize(int64(value)) + "/s"
	case key == string(quota.RequestTime):
		return number + "%"
	}
	return number + "/s"
}

// quotaPurposes has the words that follow a limit in QuotaChange.Preview.
var quotaPurposes = map[quota.Kind]string{
	quota.Produce: "for producing", quota.Fetch: "for consuming", quota.RequestTime: "of a core for requests",
	quota.Mutations: "for creating and deleting partitions", quota.Connections: "for new connections",
}

// A QuotaChange sets and removes limits of one entity.
type QuotaChange struct {
	Entity QuotaEntity
	ops    []kmsg.AlterClientQuotasRequestEntryOp
}

// NewQuotaChange validates an entity, and parses its limits, which are given by key. A nil limit removes that quota.
func NewQuotaChange(entity QuotaEntity, limits map[string]*string) (QuotaChange, error) {
	c := QuotaChange{Entity: entity}
	if len(entity) == 0 || len(limits) == 0 {
		return c, errors.New("name a user, a client id or an IP address, and a quota")
	}
	if ip := entity[QuotaIP]; ip != nil && net.ParseIP(*ip) == nil { // the controller would try to resolve a host name
		return c, fmt.Errorf("%.100q is not an IP address: write it like 192.0.2.7", *ip)
	}
	for _, key := range slices.Sorted(maps.Keys(limits)) {
		op := kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: limits[key] == nil}
		if !op.Remove {
			var err error
			if op.Value, err = ParseQuota(key, *limits[key]); err != nil {
				return c, fmt.Errorf("%s: %w", key, err)
			}
			if op.Value <= 0 {
				return c, fmt.Errorf("%s: a quota must be above 0; delete it to have no limit", key)
			}
		}
		c.ops = append(c.ops, op)
	}
	return c, nil
}

// QuotaChangeOf is the inverse of Limits.
func QuotaChangeOf(entity QuotaEntity, limits map[string]*float64) QuotaChange {
	c := QuotaChange{Entity: entity}
	for _, key := range slices.Sorted(maps.Keys(limits)) {
		op := kmsg.AlterClientQuotasRequestEntryOp{Key: key, Value: *cmp.Or(limits[key], new(0.0)), Remove: limits[key] == nil}
		c.ops = append(c.ops, op)
	}
	return c
}

// Preview describes the change, as in "All users: 10 B/s for producing".
func (c QuotaChange) Preview() string {
	var parts []string
	for _, op := range c.ops {
		purpose, known := quotaPurposes[quota.Kind(op.Key)]
		if !known {
			purpose = "for " + op.Key
		}
		if op.Remove {
			parts = append(parts, "no quota "+strings.TrimPrefix(purpose, "of a core "))
		} else {
			parts = append(parts, FormatQuota(op.Key, op.Value)+" "+purpose)
		}
	}
	return c.Entity.String() + ": " + strings.Join(parts, ", ")
}

// Limits returns the new limits by key. One that is removed is nil.
func (c QuotaChange) Limits() map[string]*float64 {
	limits := map[string]*float64{}
	for _, op := range c.ops {
		if limits[op.Key] = nil; !op.Remove {
			limits[op.Key] = &op.Value
		}
	}
	return limits
}

// LimitsEverybody reports whether the change sets a limit for a default entity. The user must confirm such a change.
func (c QuotaChange) LimitsEverybody() bool {
	setsLimit := slices.ContainsFunc(c.ops, func(op kmsg.AlterClientQuotasRequestEntryOp) bool { return !op.Remove })
	return setsLimit && c.Entity.IsDefault()
}

// Request returns the request that makes the change.
func (c QuotaChange) Request() *kmsg.AlterClientQuotasRequest {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: c.ops}
	for _, typ := range slices.Sorted(maps.Keys(c.Entity)) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: typ, Name: c.Entity[typ]})
	}
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}
}

// DescribeQuotas returns all quotas of a cluster.
func DescribeQuotas(ctx context.Context, a *client.Admin) ([]Quota, error) {
	resp, err := client.Call[*kmsg.DescribeClientQuotasResponse](ctx, a, "describeClientQuotas", kmsg.NewPtrDescribeClientQuotasRequest())
	if err == nil {
		err = client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, client.Needs(err, "DescribeConfigs on the cluster")
	}
	return Quotas(resp), nil
}
