package rest

import (
	"fmt"
	"math"
	"net"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
)

// A quotaEntity has a name for each of user, client-id and ip that it names. nil is the default of that type.
type quotaEntity map[string]*string

type quotaRow struct {
	Entity quotaEntity        `json:"entity"`
	Values map[string]float64 `json:"values"`
}

func listQuotas(c *call) (any, error) {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	all := []quotaRow{}
	for _, e := range resp.Entries {
		row := quotaRow{quotaEntity{}, map[string]float64{}}
		for _, part := range e.Entity {
			row.Entity[part.Type] = part.Name
		}
		for _, v := range e.Values {
			row.Values[v.Key] = v.Value
		}
		all = append(all, row)
	}
	return map[string]any{"quotas": all}, kafkaError(resp.ErrorCode, resp.ErrorMessage)
}

func quotaValue(key, text string) (float64, error) {
	if text = strings.TrimSpace(text); strings.HasSuffix(key, "_byte_rate") {
		n, err := units.ParseSize(strings.TrimSuffix(text, "/s"))
		return float64(n), err
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || math.IsNaN(n) || math.IsInf(n, 0) {
		return 0, fmt.Errorf("%.40q is not a number: write it like 50", text)
	}
	return n, nil
}

func alterQuotas(c *call) (any, error) {
	var body struct {
		Entity quotaEntity
		Values map[string]*string
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	if len(body.Entity) == 0 || len(body.Values) == 0 {
		return nil, badRequest("name a user, a client id or an IP address, and a quota")
	}
	if ip := body.Entity["ip"]; ip != nil && net.ParseIP(*ip) == nil { // the controller would look a name up
		return nil, badRequest("%.100q is not an IP address: write it like 192.0.2.7", *ip)
	}
	var entry kmsg.AlterClientQuotasRequestEntry
	for typ, name := range body.Entity {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: typ, Name: name})
	}
	for key, text := range body.Values {
		op := kmsg.AlterClientQuotasRequestEntryOp{Key: key, Remove: text == nil}
		if text != nil {
			var err error
			if op.Value, err = quotaValue(key, *text); err != nil {
				return nil, badRequest("%s: %v", key, err)
			}
		}
		entry.Ops = append(entry.Ops, op)
	}
	resp, err := (&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
