package connect

import (
	"fmt"
	"maps"
	"sync"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/client"
)

// A propertiesFile is a flag that names a file of client properties. The file is read once, because it may be a pipe.
type propertiesFile struct {
	flag, path string
	read       func() (client.Properties, error)
}

func propertiesFlag(flags *pflag.FlagSet, name, usage string) *propertiesFile {
	f := &propertiesFile{flag: name}
	f.read = sync.OnceValues(func() (client.Properties, error) { return client.ReadProperties(f.path) })
	flags.StringVar(&f.path, name, "", usage)
	return f
}

// resolved returns properties that the caller may change. There are none if the flag is not given.
func (f *propertiesFile) resolved() (client.Properties, error) {
	if f.path == "" {
		return client.Properties{}, nil
	}
	props, err := f.read()
	if err == nil {
		props, err = maps.Clone(props).Resolved()
	}
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", f.flag, err)
	}
	return props, nil
}
