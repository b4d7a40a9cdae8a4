package storagetest

import (
	"path"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// RegisterKafka adds to the metadata log of a stopped single node what a run of Kafka would: a registration without Quire's features.
func RegisterKafka(t testing.TB, fsys vfs.FS, logDir string) {
	t.Helper()
	l, err := storage.OpenLog(storage.LogOptions{
		FS: fsys, Dir: path.Join(logDir, storage.MetadataPartition.String()), Partition: storage.MetadataPartition,
		Config: storage.DefaultConfig(), Metadata: true,
	})
	Must(t, err)
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = l.EndOffset(), l.Epochs().Latest()
	b.Add(record.Record{Value: kmeta.AppendValue(nil, &kmeta.RegisterControllerRecord{ControllerID: 1}, 0)})
	batch, err := b.Batch(nil)
	Must(t, err)
	Must(t, ErrOf(l.AppendAsFollower(batch)), l.Close())
}
