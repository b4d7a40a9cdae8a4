package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/keystore"
)

// recoverAs turns a panic into an error. The library indexes its input without checks. keeps I3
func recoverAs(err *error, message string) {
	if recover() != nil {
		*err = errors.New(message)
	}
}

// loadConfig reads the krb5.conf that KAFKA_OPTS or KRB5_CONFIG names, or the system's if there is one.
func loadConfig() (c *config.Config, err error) {
	system := auth.SystemProperties(auth.JVMOptions())
	named := cmp.Or(system["java.security.krb5.conf"], os.Getenv("KRB5_CONFIG"))
	file := cmp.Or(named, "/etc/krb5.conf")
	sections := map[string]string{}
	if _, err := os.Stat(file); named != "" || !errors.Is(err, os.ErrNotExist) {
		if err := readConfig(sections, file, map[string]bool{}); err != nil {
			return nil, err
		}
	}
	defer recoverAs(&err, file+" is malformed")
	c, err = config.NewFromString(fmt.Sprintf("[libdefaults]\n%s[realms]\n%s[domain_realm]\n%s", sections["[libdefaults]"], sections["[realms]"], sections["[domain_realm]"]))
	if _, skipped := errors.AsType[config.UnsupportedDirective](err); err != nil && !skipped {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	c.LibDefaults.DefaultRealm = cmp.Or(system["java.security.krb5.realm"], c.LibDefaults.DefaultRealm) // it decides whom the rule DEFAULT admits
	return c, nil
}

// readConfig adds the lines of a file and of those that it includes to their sections. The library follows no includes.
func readConfig(sections map[string]string, file string, seen map[string]bool) error {
	if seen[file] {
		return nil
	}
	seen[file] = true
	text, err := textfile.Read(file)
	if err != nil {
		return err
	}
	var section string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		switch directive, name, _ := strings.Cut(line, " "); {
		case directive == "include":
			err = readConfig(sections, strings.TrimSpace(name), seen)
		case directive == "includedir":
			err = readConfigDir(sections, strings.TrimSpace(name), seen)
		case strings.HasPrefix(line, "["):
			section = directive
		case !strings.HasPrefix(line, "dns_canonicalize_hostname"): // unused here, and the library refuses its value "fallback"
			sections[section] += line + "\n"
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	return nil
}

func readConfigDir(sections map[string]string, dir string, seen map[string]bool) error {
	entries, err := os.ReadDir(dir)
	included := regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	for _, e := range entries {
		if err == nil && !e.IsDir() && included.MatchString(e.Name()) {
			err = readConfig(sections, filepath.Join(dir, e.Name()), seen)
		}
	}
	return err
}

func filePath(name string) string {
	return fileurl.Name(strings.TrimPrefix(strings.TrimPrefix(name, "FILE:"), "file:"))
}

func loadKeytab(file string) (_ *keytab.Keytab, err error) {
	b, err := keystore.ReadFile(filePath(file))
	if err != nil {
		return nil, fmt.Errorf("keyTab: %w", err)
	}
	damaged := file + " is not a keytab, or is damaged"
	defer recoverAs(&err, damaged)
	keys := keytab.New()
	if keys.Unmarshal(b) != nil || len(keys.Entries) == 0 {
		return nil, errors.New(damaged) // the library's error quotes the keys
	}
	return keys, nil
}

func loadTicketCache(file string) (_ *credentials.CCache, err error) {
	file = filePath(cmp.Or(file, os.Getenv("KRB5CCNAME"), fmt.Sprint("/tmp/krb5cc_", os.Getuid())))
	b, err := keystore.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("no ticket cache of type FILE; run kinit: %w", err)
	}
	damaged := file + " is not a ticket cache, or is damaged"
	defer recoverAs(&err, damaged)
	cache := new(credentials.CCache)
	if cache.Unmarshal(b) != nil {
		return nil, errors.New(damaged)
	}
	return cache, nil
}
