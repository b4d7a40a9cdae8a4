package config

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/patterns"
	"github.com/quire-log/quire/internal/base/textfile"
)

const providerPackage = "org.apache.kafka.common.config.provider."

// variable matches ${provider:key} and ${provider:path:key}.
var variable = lazy.Regexp(`\$\{([^}:]*):(?:([^}:]*):)?([^}]*)\}`)

// A provider looks up the value of a variable.
type provider func(path, key string) (string, error)

// ResolveProviders returns a copy of properties with the variables of the providers in config.providers replaced.
// A variable that its provider cannot resolve is an *InvalidError. Kafka keeps its text, which can then act as a password.
func ResolveProviders(properties map[string]string) (map[string]string, error) {
	providers := map[string]provider{}
	for _, name := range SplitList(properties["config.providers"]) {
		if name == "" {
			continue
		}
		var err error
		if providers[name], err = newProvider(properties, "config.providers."+name); err != nil {
			return nil, err
		}
	}
	resolved := make(map[string]string, len(properties))
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		var failed error
		resolved[key] = variable().ReplaceAllStringFunc(properties[key], func(text string) string {
			m := variable().FindStringSubmatch(text)
			lookup := providers[m[1]]
			if lookup == nil {
				return text
			}
			value, err := lookup(m[2], m[3])
			if err != nil {
				failed = invalid(key, text, err.Error())
			}
			return value
		})
		if failed != nil {
			return nil, failed
		}
	}
	return resolved, nil
}

func invalid(key, value, rule string) error {
	return &InvalidError{key, value, head(key, value) + rule}
}

func newProvider(properties map[string]string, prefix string) (provider, error) {
	var read provider
	switch class := trim(properties[prefix+".class"]); class {
	case providerPackage + "EnvVarConfigProvider":
		return envProvider(properties, prefix+".param.allowlist.pattern")
	case providerPackage + "FileConfigProvider":
		read = readFileVariable
	case providerPackage + "DirectoryConfigProvider":
		read = readDirectoryVariable
	default:
		return nil, invalid(prefix+".class", class, "the config provider must be "+providerPackage+"EnvVarConfigProvider, FileConfigProvider or DirectoryConfigProvider")
	}
	setting := prefix + ".param.allowed.paths"
	allowed := SplitList(properties[setting])
	for _, root := range allowed {
		if !filepath.IsAbs(root) {
			return nil, invalid(setting, root, "the path is not absolute")
		}
		if _, err := os.Stat(root); err != nil {
			return nil, invalid(setting, root, err.Error())
		}
	}
	return func(path, key string) (string, error) {
		if path == "" {
			return "", errors.New("this provider needs ${provider:path:key}")
		}
		if allowed != nil {
			path = filepath.Clean(path)
			if !slices.ContainsFunc(allowed, func(root string) bool {
				rel, err := filepath.Rel(root, path)
				return err == nil && filepath.IsLocal(rel)
			}) {
				return "", fmt.Errorf("%s is outside %s", path, setting)
			}
		}
		return read(path, key)
	}, nil
}

func envProvider(properties map[string]string, setting string) (provider, error) {
	pattern, ok := properties[setting]
	if !ok {
		pattern = ".*"
	}
	allowed, err := patterns.CompileJava(pattern)
	if err != nil {
		return nil, invalid(setting, pattern, err.Error())
	}
	return func(path, key string) (string, error) {
		value, ok := os.LookupEnv(key)
		matches, err := allowed.Matches(key)
		switch {
		case err != nil:
			return "", err
		case path != "":
			return "", errors.New("EnvVarConfigProvider takes no path")
		case !matches:
			return "", fmt.Errorf("%s does not match %s", key, setting)
		case !ok:
			return "", fmt.Errorf("the environment variable %s is not set", key)
		}
		return value, nil
	}, nil
}

// readFileVariable reads a key of a properties file, which Kafka decodes as UTF-8 here.
func readFileVariable(path, key string) (string, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return "", err
	}
	p, err := parseProperties(string(text), false)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	value, ok := p.Values[key]
	if !ok {
		return "", fmt.Errorf("%s does not set %s", path, key)
	}
	return value, nil
}

func readDirectoryVariable(path, key string) (string, error) {
	if strings.ContainsAny(key, `/\`) {
		return "", fmt.Errorf("%s is not a file name", key)
	}
	text, err := textfile.Read(filepath.Join(path, key))
	return string(text), err
}
