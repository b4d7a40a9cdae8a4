package stray

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// CheckReplaces returns an error unless a stray directory can replace its partition's log without hiding newer records.
func CheckReplaces(ctx context.Context, stray, present *logfile.Dir) error {
	segments, err := readSegments(ctx, stray)
	if err != nil {
		return err
	}
	own, err := lastBatch(segments)
	if err != nil || own == nil {
		return cmp.Or(err, errors.New("it has no records"))
	}
	if segments, err = readSegments(ctx, present); err != nil {
		return err
	}
	for _, s := range segments {
		if s.last == nil || strings.HasSuffix(s.name, logfile.DeletedSuffix) {
			continue
		}
		if s.last.LastOffset() > own.LastOffset() || epochOf(s.last) > epochOf(own) {
			return fmt.Errorf("offset %d of that log was written after the stray's last record", s.last.LastOffset())
		}
	}
	return nil
}
