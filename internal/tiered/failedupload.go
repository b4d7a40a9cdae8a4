package tiered

import (
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A failedUpload is an upload of this broker whose objects may appear in the store after they were deleted. That happens if another
// broker abandoned the upload while it ran, or if the store completes a request that timed out.
// The catalog remembers that risk too (I11), but only this broker knows if it lasts longer, as after its process was suspended.
type failedUpload struct {
	catalog   *catalog
	partition namedPartition
	segment   remotelog.Segment // only ID and Base are set
	failedAt  time.Time
	deleted   time.Time // when its objects were first deleted
}

// failedUploadLifetime bounds how long the cleanup of a failed upload is retried, since MetadataTopic may have been deleted.
const failedUploadLifetime = 24 * time.Hour

func (t *tier) addFailedUploads(uploads ...failedUpload) {
	t.failedMu.Lock()
	defer t.failedMu.Unlock()
	t.failed = append(t.failed, uploads...)
}

// checkFailedUploads cleans up after the failed uploads. It stops at the first error, and returns it with the upload's partition.
// The next call tries that upload last.
func (t *tier) checkFailedUploads() (namedPartition, error) {
	t.failedMu.Lock()
	uploads := t.failed
	t.failed = nil
	t.failedMu.Unlock()
	for i, u := range uploads {
		if err := t.cleanUpAfter(u); err != nil {
			left := append(uploads[i+1:], u)
			tooOld := func(u failedUpload) bool { return time.Since(u.failedAt) > failedUploadLifetime }
			t.addFailedUploads(slices.DeleteFunc(left, tooOld)...)
			return u.partition, fmt.Errorf("removing what a failed upload left: %w", err)
		}
	}
	return namedPartition{}, nil
}

// cleanUpAfter deletes the objects of a failed upload once the segment's deletion is recorded, and again after lateArrivalWait.
// It puts the upload back on the list if one of those steps is still to come.
func (t *tier) cleanUpAfter(u failedUpload) error {
	if time.Since(u.deleted) < lateArrivalWait {
		t.addFailedUploads(u)
		return nil
	}
	if err := u.catalog.refresh(t.ctx); err != nil {
		return err
	}
	switch state := u.catalog.state(u.partition, u.segment.ID); {
	case state == copyStarted && time.Since(u.failedAt) < failedUploadLifetime:
		t.addFailedUploads(u)
	case state >= deleteStarted:
		if err := t.deleteObjects(u.partition, &u.segment); err != nil {
			return err
		}
		if u.deleted.IsZero() {
			u.deleted = time.Now()
			t.addFailedUploads(u)
		}
	}
	return nil
}
