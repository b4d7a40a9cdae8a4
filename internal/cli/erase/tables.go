package erase

import (
	"context"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/tables"
)

// nameTables adds the tables of each topic to the copies that are out of reach. The brokers do not know them.
func (c *cluster) nameTables(ctx context.Context, reports []*eraseclient.Report) {
	const searchTime = 3 * time.Second
	const text = "Its table in %[1]s, until quire table run has applied the request. Check that quire table status %[1]s succeeds."
	for _, r := range reports {
		ctx, cancel := context.WithTimeout(ctx, searchTime)
		locations, err := tables.Find(ctx, c.direct, r.Topic)
		cancel()
		for _, location := range locations {
			r.Unreached = append(r.Unreached, fmt.Sprintf(text, location))
		}
		if err != nil {
			r.Unreached = append(r.Unreached, fmt.Sprintf("Any table of it. The search for tables has failed: %v.", err))
		}
	}
}
