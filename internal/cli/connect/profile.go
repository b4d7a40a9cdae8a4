package connect

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// Profiles is the directory of saved connections. NAME.properties holds the client properties of one, and the file
// "current" the name of the one in use.
type Profiles string

const profileSuffix = ".properties"

var profileName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$`)

// UserProfiles returns the profiles of this user: those in QUIRE_PROFILE_DIR, or in the system's place for configuration.
func UserProfiles() (Profiles, error) {
	if dir := os.Getenv("QUIRE_PROFILE_DIR"); dir != "" {
		return Profiles(dir), nil
	}
	dir, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("there is no directory for profiles (%w): set QUIRE_PROFILE_DIR", err)
	}
	return Profiles(filepath.Join(dir, "quire", "profiles")), nil
}

// Path returns the file of a profile, which need not exist.
func (p Profiles) Path(name string) (string, error) {
	if !profileName().MatchString(name) {
		return "", fmt.Errorf("%q is not a profile name: use up to 64 letters, digits, '.', '_' and '-', and begin with a letter or digit", name)
	}
	return filepath.Join(string(p), name+profileSuffix), nil
}

// CurrentPath is the file that names the profile in use.
func (p Profiles) CurrentPath() string { return filepath.Join(string(p), "current") }

// Current returns the name of the profile in use, or "".
func (p Profiles) Current() (string, error) {
	if _, err := os.Stat(p.CurrentPath()); err != nil {
		return "", nil // also a home directory that belongs to another user, as after su or in a container
	}
	text, err := textfile.Read(p.CurrentPath())
	return strings.TrimSpace(string(text)), err
}

// Names lists the profiles in order.
func (p Profiles) Names() ([]string, error) {
	entries, err := os.ReadDir(string(p))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), profileSuffix); ok && profileName().MatchString(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// Load reads a profile. Its config providers are not resolved.
func (p Profiles) Load(name string) (client.Properties, error) {
	path, err := p.Path(name)
	if err != nil {
		return nil, err
	}
	props, err := client.ReadProperties(path)
	if errors.Is(err, fs.ErrNotExist) {
		names, _ := p.Names() // only for a better message
		return nil, fmt.Errorf("no such profile %q%s (quire profile list shows them)", name, command.DidYouMean(names, name))
	}
	return props, err
}
