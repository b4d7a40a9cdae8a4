package rest

import (
	"net/url"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire/clients"
)

type clientRow struct {
	clients.Row
	Limits map[quota.Kind]float64 `json:"limits,omitempty"`
}

type clientList struct {
	admin.ClientReport
	Clients []clientRow `json:"clients"`
}

func listClients(c *call) (any, error) {
	if err := c.reserveAbout(int64(c.node.Admin.ClientReportBytes())); err != nil {
		return nil, err
	}
	report, err := c.node.Admin.Clients(acl.NewContext(c.ctx, c.session), c.query)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	list, limitsOf := clientList{report, make([]clientRow, len(report.Clients))}, quota.LimitsIn(c.img)
	seesQuotas := c.session.Has(acl.DescribeConfigs, acl.Cluster, acl.ClusterName)
	for i, row := range report.Clients {
		if list.Clients[i].Row = row; seesQuotas {
			list.Clients[i].Limits = limitsOf(quota.Client{User: row.User, ID: row.ID})
		}
	}
	return list, nil
}

// listTroubles is for all applications, or for the group in the path.
func listTroubles(c *call) (any, error) {
	return c.node.Admin.Applications(acl.NewContext(c.ctx, c.session), url.Values{"group": {c.group()}}), nil
}
