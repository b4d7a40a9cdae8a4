package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools"
)

const linkAbout = `Example:
  quire link ~/quire-bin && export PATH=~/quire-bin:$PATH

Usage: quire link DIR

Creates symbolic links to this program in DIR: quire, and each of Kafka's scripts with and without .sh.
`

// link makes a symbolic link to this program for each of Kafka's tools, with and without .sh. Links that are there are
// made anew; what is not a link is left alone and reported.
func link(env command.Env, args []string) int {
	if len(args) != 1 || looksLikeFlag(args[0]) {
		asked := len(args) == 1 && (args[0] == "--help" || args[0] == "-h")
		if asked {
			fmt.Fprint(env.Stdout, linkAbout)
			return command.ExitOK
		}
		fmt.Fprint(env.Stderr, "quire link: expected one directory\n\n", linkAbout)
		return command.ExitUsage
	}
	self, err := os.Executable()
	if err == nil {
		err = linkTools(args[0], self)
	}
	if err != nil {
		fmt.Fprintln(env.Stderr, "quire link:", err)
		return 1
	}
	return 0
}

func looksLikeFlag(word string) bool { return len(word) > 1 && word[0] == '-' }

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
	for _, c := range Commands() {
		if !strings.HasPrefix(c.Name, kafkatools.Prefix) {
			continue
		}
		for _, name := range []string{c.Name, c.Name + ".sh"} {
			if err := linkTool(filepath.Join(dir, name), target); err != nil {
				return err
			}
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
