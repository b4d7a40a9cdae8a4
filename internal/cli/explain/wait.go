package explain

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/quire-log/quire/internal/client"
)

const (
	pollEvery = 250 * time.Millisecond
	// waitTimeout is the default of --timeout with --wait.
	waitTimeout = 10 * time.Minute
)

// awaitRetention repeats a query of /explain/retention until no expired record is left, and returns the last response.
// A query that fails ends the wait. If the wait reaches its end, late says what is left.
func awaitRetention(ctx context.Context, ask func() ([]byte, int, error), end time.Time) (body []byte, status int, late, err error) {
	err = client.Retry{Every: pollEvery, Until: end}.Do(ctx, func() (err error) {
		if body, status, err = ask(); err != nil || status != http.StatusOK {
			return err
		}
		var reports []explainedReport
		if err := json.Unmarshal(body, &reports); err != nil {
			return err
		}
		return client.Transient(undeleted(reports))
	})
	if client.IsTransient(err) {
		return body, status, err, nil
	}
	return body, status, nil, err
}

// undeleted names the first partition of which retention has yet to delete records, or of which that is not known.
func undeleted(reports []explainedReport) error {
	for _, e := range reports {
		r := e.Report
		due := r.Exact != nil && int64(r.Exact.NextStart) > r.LogStartOffset
		for _, s := range r.Segments {
			due = due || s.GoesBy != nil
		}
		switch {
		case e.Note != "":
			return fmt.Errorf("partition %d is not reported in full: %s", e.Partition, e.Note)
		case due:
			return fmt.Errorf("%s still waits for a retention check", r.Partition)
		case r.Hold != nil && r.Hold.HeldBytes > 0:
			return fmt.Errorf("%s still holds records for a group", r.Partition)
		}
	}
	return nil
}
