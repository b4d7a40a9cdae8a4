package explain

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/quire-log/quire/internal/base/units"
)

const pollEvery = 250 * time.Millisecond

// awaitRetention repeats a query of /explain/retention until no expired record is left, and returns the last response.
// A query that fails ends the wait. After the timeout, late says what is left.
func awaitRetention(ask func() ([]byte, int, error), timeout time.Duration) (body []byte, status int, late, err error) {
	for deadline := time.Now().Add(timeout); ; time.Sleep(pollEvery) {
		body, status, err = ask()
		if err != nil || status != http.StatusOK {
			return body, status, nil, err
		}
		var reports []explainedReport
		if err := json.Unmarshal(body, &reports); err != nil {
			return body, status, nil, err
		}
		left := undeleted(reports)
		if left == nil {
			return body, status, nil, nil
		}
		if time.Now().After(deadline) {
			return body, status, fmt.Errorf("after %s, %w", units.FormatDuration(timeout), left), nil
		}
	}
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
