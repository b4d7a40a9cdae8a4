package findings

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
)

// BackupAge reports a last good backup that is too old.
func BackupAge(ageMs, maxMs int64) []Finding {
	if ageMs <= maxMs {
		return nil
	}
	text := fmt.Sprintf("the last good backup is %s old, and backup.max.age.ms allows %s", units.FormatAge(ageMs), units.FormatAge(maxMs))
	return []Finding{New(false, Backup, text,
		"run quire backup create, and check its schedule; "+
			"if backups were ended on purpose, delete the cluster's config backup.state.last.ms")}
}
