package cli

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
)

const linkAbout = `Creates symbolic links to this program in DIR: quire, and each of Kafka's scripts with and without .sh.`

// link is `quire link`. It replaces existing links, and fails at a file that is not a link.
func link(command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "link DIR",
		Short:             "create links named quire, kafka-topics.sh, ... in a directory",
		Long:              linkAbout,
		Example:           "  quire link ~/quire-bin && export PATH=~/quire-bin:$PATH",
		Args:              command.Args(1, 1, "one directory"),
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	c.RunE = func(_ *cobra.Command, words []string) error {
		self, err := os.Executable()
		if err == nil {
			err = linkTools(words[0], self)
		}
		return err
	}
	return c
}

func linkTools(dir, target string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// The directory may hold the program itself, or a link that target was reached by.
	self := filepath.Join(dir, "quire")
	info, err := os.Lstat(self)
	isFile := err == nil && info.Mode().IsRegular()
	absolute, err := filepath.Abs(self)
	if err != nil {
		return err
	}
	if !isFile && absolute != target {
		if err := linkTool(self, target); err != nil {
			return err
		}
	}
	for _, name := range toolLinks() {
		if err := linkTool(filepath.Join(dir, name), target); err != nil {
			return err
		}
	}
	return nil
}

func linkTool(path, target string) error {
	switch info, err := os.Lstat(path); {
	case os.IsNotExist(err):
	case err != nil:
		return err
	case info.Mode()&os.ModeSymlink == 0:
		return fmt.Errorf("%s exists and is not a link", path)
	default:
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return os.Symlink(target, path)
}
