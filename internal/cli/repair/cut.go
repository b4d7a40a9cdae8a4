package repair

import (
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
)

// findCut plans to continue a single node's metadata log from before its first damaged batch. contents is what lies before it.
// That is a recovery of its quorum: the lost part may have given out leader epochs and producer ids. keeps I2
func (p *plan) findCut(dir string, contents metalog.Contents, node int32) error {
	err := storage.MetadataCheck{FS: p.fs, Dir: dir, Clean: true}.Run()
	corrupt, ok := errors.AsType[*storage.CorruptError](err)
	switch {
	case !ok:
		return err
	case !isAlone(contents, node): // a voter that forgets what it acknowledged can make the quorum lose it
		fmt.Fprintln(p.out, "The metadata log is damaged. The node copies it from the active controller when it starts.")
		return nil
	case contents.Image.MetadataVersion() <= 0:
		return fmt.Errorf("%s is damaged from its beginning: restore the directory from a backup", dir)
	}
	voter := kmeta.QuorumVoter{VoterID: node}
	if members := contents.Voters.Members; len(members) > 0 {
		voter = members[0]
	}
	p.add(func() error { return metalog.Recover(p.fs, dir, contents, voter, nil, time.Now()) },
		"Cut %s at byte %d. Every change of the metadata after %s is lost: topics, configs, ACLs and users. "+
			"The logs of later topics are kept, renamed to *-stray. Do not do this if the node has had other nodes beside it.",
		path.Join(dir, corrupt.File), corrupt.Pos, contents.Written.UTC().Format(time.RFC3339))
	return nil
}
