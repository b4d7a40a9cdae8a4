package admin

import (
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/metadata"
)

// backupFindings reports a backup that is too old, and topics whose restore is not complete.
func (a *Server) backupFindings(img *metadata.Image) (all []Finding) {
	if at, ok := img.LastBackup(); ok {
		all = findings.BackupAge(time.Since(at).Milliseconds(), a.node.Config(img).Of("backup.max.age.ms").Int64())
	}
	var closed []string
	for t := range img.Topics() {
		if _, restoring := img.Restoring(t); restoring {
			closed = append(closed, t.Name)
		}
	}
	if len(closed) > 0 {
		all = append(all, findings.New(false, findings.Backup,
			"topics are closed to clients until their restore is complete: "+abridge(closed),
			"if quire backup restore is not running, run it again without --keep-closed, or delete the topics"))
	}
	return all
}
