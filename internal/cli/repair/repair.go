package repair

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const about = `Repairs the log directories of a stopped node that cannot repair itself. One of them must hold the metadata log.
It writes a missing or damaged meta.properties or partition.metadata again, from the metadata log and the other directories.
On a single node, it cuts a damaged metadata log before the damage.
With --put-back, it makes a stray directory the log of its partition again, and keeps the present log as a stray.
The command shows what it would change, and asks.
Exit code: 0 done, 1 refused or failed, 2 usage error.`

// A step is one change.
type step struct {
	description string
	apply       func() error
}

// A plan finds the steps for the directories of one node.
type plan struct {
	fs      vfs.FS
	out     io.Writer
	dirs    []string
	given   logdir.Meta // by flags
	putBack string      // a stray directory, or ""
	steps   []step
}

func (p *plan) add(apply func() error, format string, args ...any) {
	p.steps = append(p.steps, step{fmt.Sprintf(format, args...), apply})
}

// Command is `quire repair`.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "repair DIR... [--cluster-id ID] [--node-id N] [--put-back STRAY] [--dry-run] [--yes]",
		Short:             "rewrite a damaged meta.properties or partition.metadata, or cut a damaged metadata log",
		Long:              about,
		Example:           "  quire repair data",
		Args:              command.ArgsOr(cobra.MinimumNArgs(1), "expected a directory"),
		ValidArgsFunction: command.CompleteFiles,
	}
	clusterID := c.Flags().String("cluster-id", "", "the cluster's `ID`, if no directory has it any longer")
	nodeID := c.Flags().Int32("node-id", -1, "the node's id `N`, if no directory has it any longer")
	putBack := c.Flags().String("put-back", "", "make this stray `DIRECTORY` the log of its partition")
	dryRun := c.Flags().Bool("dry-run", false, "show the changes, and make none")
	yes := c.Flags().BoolP("yes", "y", false, "do not ask")
	c.RunE = func(_ *cobra.Command, dirs []string) error {
		if c.Flags().Changed("put-back") && *putBack == "" {
			return command.Usagef("--put-back needs the name of a stray directory")
		}
		ctx := context.Background()
		p := &plan{fs: vfs.OS(), out: env.Stdout, given: logdir.Meta{ClusterID: *clusterID, NodeID: *nodeID}}
		p.putBack = filepath.ToSlash(*putBack)
		for _, dir := range dirs {
			p.dirs = append(p.dirs, filepath.ToSlash(filepath.Clean(dir)))
		}
		return p.run(ctx, env, *dryRun, *yes)
	}
	return c
}

func (p *plan) run(ctx context.Context, env command.Env, dryRun, yes bool) (err error) {
	metadataLog, err := p.findMetadataLog()
	if err != nil {
		return err
	}
	held, err := logdir.LockDirs(p.fs, p.dirs)
	if err != nil {
		return fmt.Errorf("stop the node first: %w", err)
	}
	defer func() { err = errors.Join(err, held.Close()) }()
	if err := p.find(ctx, metadataLog); err != nil {
		return err
	}
	if len(p.steps) == 0 {
		fmt.Fprintln(env.Stdout, "Nothing to repair. quire verify checks the records.")
		return nil
	}
	for _, s := range p.steps {
		fmt.Fprintln(env.Stdout, command.Printable(s.description))
	}
	if dryRun {
		fmt.Fprintln(env.Stdout, "Dry run: nothing was changed.")
		return nil
	}
	if err := command.Confirm(ctx, env, "Make these changes?", yes); err != nil {
		return err
	}
	for _, s := range p.steps {
		if err := s.apply(); err != nil {
			return err
		}
	}
	fmt.Fprintln(env.Stdout, "Repaired. Start the node.")
	return nil
}
