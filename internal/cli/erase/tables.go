package erase

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/erase/eraseclient"
	"github.com/quire-log/quire/internal/tables"
)

// tablesBehind returns, for each report, the tables that have not applied one of its requests. The brokers do not know them.
// all has every request of the reports' topics, oldest first. It may be nil if the reports have the newest.
func (c *cluster) tablesBehind(ctx context.Context, reports []*eraseclient.Report, all []erase.Summary) ([][]tables.Announcement, error) {
	const searchTime = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, searchTime)
	defer cancel()
	behind := make([][]tables.Announcement, len(reports))
	var topics []string
	for _, r := range reports {
		topics = append(topics, r.Topic)
	}
	if len(topics) == 0 {
		return behind, nil
	}
	found, err := tables.Find(ctx, c.direct, topics)
	for i, r := range reports {
		var ids []string
		for _, request := range all {
			if request.Topic == r.Topic {
				ids = append(ids, request.ID)
			}
		}
		for _, table := range found[r.Topic] {
			lacks := func(request eraseclient.RequestInfo) bool { return !table.HasApplied(request.ID, ids) }
			if !r.Deleted && slices.ContainsFunc(r.Requests, lacks) {
				behind[i] = append(behind[i], table)
			}
		}
	}
	return behind, err
}

// nameTables adds those tables to the copies that are out of reach.
func (c *cluster) nameTables(ctx context.Context, reports []*eraseclient.Report, all []erase.Summary) {
	behind, err := c.tablesBehind(ctx, reports, all)
	for i, r := range reports {
		for _, table := range behind[i] {
			const text = "Its table in %s, until quire table run has applied the request."
			r.Unreached = append(r.Unreached, fmt.Sprintf(text, table.Location))
		}
		if err != nil {
			r.Unreached = append(r.Unreached, fmt.Sprintf("Any table of it. The search for tables has failed: %v.", err))
		}
	}
}

// checkTables fails unless all tables have applied the requests, since they could not do so once those are removed.
func (c *cluster) checkTables(ctx context.Context, reports []*eraseclient.Report, all []erase.Summary) error {
	behind, err := c.tablesBehind(ctx, reports, all)
	if err != nil {
		return fmt.Errorf("looking for tables that still need the requests: %w", err)
	}
	for i, r := range reports {
		if len(behind[i]) > 0 {
			table := behind[i][0]
			return fmt.Errorf("the table of topic %s in %s has not applied the request: run quire table run. "+
				"If that table no longer exists, delete the group %s", r.Topic, table.Location, table.Group)
		}
	}
	return nil
}
