package node

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// formattedByKafka44 has the files that kafka-storage.sh format of Kafka 4.4.0 wrote.
func formattedByKafka44(t *testing.T, checkpoint string) Options {
	fs := vfs.NewMem()
	data, err := os.ReadFile("testdata/" + checkpoint)
	must.Succeed(t, err)
	must.Succeed(t, fs.MkdirAll("d/__cluster_metadata-0", 0o755))
	must.Succeed(t, vfs.WriteFile(fs, "d/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint", data))
	must.Succeed(t, vfs.WriteFile(fs, "d/meta.properties", []byte("version=1\nnode.id=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\ndirectory.id=jLYY8e4sQPCdvawX5LWzZg\n")))
	return Options{FS: fs, Properties: local("log.dirs", "d")}
}

func TestStartKeepsWhatKafka44Formatted(t *testing.T) {
	img := mustStart(t, formattedByKafka44(t, "formatted-by-4.4-at-4.1.checkpoint")).Image()
	if users := slices.Collect(img.ScramCredentials()); len(users) != 1 || users[0].Name != "ann" || img.MetadataVersion() != 27 {
		t.Errorf("the cluster has %d users and metadata.version %d, want ann and 27", len(users), img.MetadataVersion())
	}
}

func TestStartKeepsLevelsOfKafka44(t *testing.T) {
	img := mustStart(t, formattedByKafka44(t, "formatted-by-4.4.checkpoint")).Image()
	if img.MetadataVersion() != 33 || !img.DeadLettersEnabled() {
		t.Errorf("the cluster has %v, want metadata.version 33 and share.version 2", img.Features())
	}
}

func TestStartRefusesLevelsBeyondKafka44(t *testing.T) {
	o := formattedByKafka44(t, "formatted-by-4.4.checkpoint")
	newer := metadata.Snapshot{Records: metadata.BootstrapRecordsAt(metadata.LatestMetadataVersion+1, nil)}
	data, err := newer.AppendTo(nil, 0)
	must.Succeed(t, err)
	must.Succeed(t, vfs.WriteFile(o.FS, "d/__cluster_metadata-0/00000000000000000000-0000000000.checkpoint", data))
	n, err := Start(guardtest.Context(t), o)
	if err == nil {
		n.Abort()
	}
	if files, _ := o.FS.ReadDir("d/__cluster_metadata-0"); err == nil || !strings.Contains(err.Error(), "--release-version 4.4") || len(files) != 1 {
		t.Errorf("the start gave %v, and left %d files", err, len(files))
	}
}
