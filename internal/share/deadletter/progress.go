package deadletter

import (
	"strings"

	"github.com/quire-log/quire/internal/metadata"
)

const progressSuffix = ".redrive"

// ProgressGroup names the consumer group whose offsets say which dead letters of a share group have been sent back.
func ProgressGroup(group string) string { return group + progressSuffix }

// IsProgress reports whether a group's offsets on a topic are the progress of redrives. No consumer advances those, so their lag
// is no fault. And they must not expire, or the next redrive would send the old dead letters again.
func IsProgress(img *metadata.Image, group, topic string) bool {
	shareGroup, ok := strings.CutSuffix(group, progressSuffix)
	return ok && Topic(img, shareGroup) == topic
}
