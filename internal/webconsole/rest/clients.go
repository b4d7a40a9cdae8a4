package rest

import (
	"net/url"

	"github.com/quire-log/quire/internal/security/acl"
)

func listClients(c *call) (any, error) {
	if err := c.reserveAbout(int64(c.node.Admin.ClientReportBytes())); err != nil {
		return nil, err
	}
	report, err := c.node.Admin.Clients(acl.NewContext(c.ctx, c.session), c.query)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	return report, nil
}

// listTroubles is for all applications, or for the group in the path.
func listTroubles(c *call) (any, error) {
	return c.node.Admin.Applications(acl.NewContext(c.ctx, c.session), url.Values{"group": {c.group()}}), nil
}
