package auth

import (
	"errors"
	"fmt"
	"maps"
	"os"
	osuser "os/user"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// A JAASFile holds the login modules of a JAAS file by section, such as KafkaServer or KafkaClient.
type JAASFile map[string][]LoginModule

var systemProperty = lazy.Regexp(`\$\{[^{}]+\}`)

// LoadJAASFile reads the file that -Djava.security.auth.login.config names in jvmOptions, the value of KAFKA_OPTS.
// It returns nil if none is named. As in Java, ${name} in an option's value is the system property -Dname.
func LoadJAASFile(jvmOptions string) (JAASFile, error) {
	system := propertiesOfEveryJVM()
	maps.Copy(system, SystemProperties(jvmOptions))
	name, ok := system["java.security.auth.login.config"]
	if !ok {
		return nil, nil
	}
	name = fileurl.Name(strings.TrimPrefix(strings.TrimPrefix(name, "="), "file:"))
	text, err := textfile.Read(name)
	if err != nil {
		return nil, fmt.Errorf("the JAAS file in KAFKA_OPTS: %w", err)
	}
	file, err := parseJAASFile(string(text), system)
	if e, ok := errors.AsType[*JAASError](err); ok {
		return nil, fmt.Errorf("JAAS file %s, line %d: %s", name, 1+strings.Count(string(text[:e.Column-1]), "\n"), e.Reason)
	}
	return file, err
}

// propertiesOfEveryJVM returns the system properties that Java sets by itself, as far as they have a value without Java.
func propertiesOfEveryJVM() map[string]string {
	separator := string(os.PathSeparator)
	all := map[string]string{"/": separator, "file.separator": separator, "java.io.tmpdir": "/tmp"}
	if account, err := osuser.Current(); err == nil {
		all["user.name"], all["user.home"] = account.Username, account.HomeDir
	}
	if dir, err := os.Getwd(); err == nil {
		all["user.dir"] = dir
	}
	if dir := os.Getenv("JAVA_HOME"); dir != "" {
		all["java.home"] = dir
	}
	return all
}

// isKafkas reports whether a section is one that a node or a client reads, and not, for example, that for ZooKeeper.
func isKafkas(section string) bool {
	return section == "KafkaClient" || section == "KafkaServer" || strings.HasSuffix(section, ".KafkaServer")
}

// parseJAASFile reads sections of the form NAME { MODULE; ... };
func parseJAASFile(text string, system map[string]string) (JAASFile, error) {
	p := jaasParser{text: text, braces: true}
	file := JAASFile{}
	for {
		name, err := p.next()
		switch _, twice := file[name.text]; {
		case err != nil:
			return nil, err
		case name.kind == jaasEnd:
			return file, nil
		case name.kind != jaasWord && name.kind != jaasQuoted:
			return nil, name.fault("a section name is expected")
		case twice:
			return nil, name.fault("a section is given twice")
		}
		if err := p.expect(jaasOpen, "{ is expected after the section name"); err != nil {
			return nil, err
		}
		for {
			t, err := p.next()
			if err != nil {
				return nil, err
			}
			if t.kind == jaasClose {
				break
			}
			m, err := p.module(t)
			if err != nil {
				return nil, err
			}
			if complete := m.expand(system); !complete && isKafkas(name.text) {
				return nil, t.fault("an option uses a ${property} that KAFKA_OPTS does not set")
			}
			file[name.text] = append(file[name.text], m)
		}
		if err := p.expect(jaasSemicolon, "a semicolon is expected after }"); err != nil {
			return nil, err
		}
	}
}

// expand replaces system properties in the options, and reports whether all of them are set.
func (m LoginModule) expand(system map[string]string) bool {
	all := true
	for key, value := range m.Options {
		m.Options[key] = systemProperty().ReplaceAllStringFunc(value, func(text string) string {
			value, ok := system[text[2:len(text)-1]]
			all = all && ok
			return value
		})
	}
	return all
}

// ServerConfig returns the equivalent sasl.jaas.config of a listener's mechanism: from the section listener.KafkaServer if there
// is one, otherwise from KafkaServer.
func (f JAASFile) ServerConfig(listener, mechanism string) (string, bool) {
	modules, ok := f[strings.ToLower(listener)+".KafkaServer"]
	if !ok {
		modules = f["KafkaServer"]
	}
	return moduleConfig(modules, mechanism)
}

// ClientConfig returns the equivalent sasl.jaas.config of the section KafkaClient.
func (f JAASFile) ClientConfig(mechanism string) (string, bool) {
	if text, ok := moduleConfig(f["KafkaClient"], mechanism); ok || len(f["KafkaClient"]) == 0 {
		return text, ok
	}
	return f["KafkaClient"][0].config(), true // Java takes the credentials of any module
}

// moduleConfig merges the modules of a mechanism. The first value of an option wins.
func moduleConfig(modules []LoginModule, mechanism string) (text string, found bool) {
	merged := LoginModule{Class: moduleClass(mechanism), Options: map[string]string{}}
	for _, m := range slices.Backward(modules) {
		if m.Class == merged.Class {
			maps.Copy(merged.Options, m.Options)
			found = true
		}
	}
	return merged.config(), found
}

// config formats m for ParseJAAS. Braces are escaped so that no config provider takes a password for a variable.
func (m LoginModule) config() string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`, "{", `\{`).Replace
	var b strings.Builder
	b.WriteString(m.Class + " required")
	for _, key := range slices.Sorted(maps.Keys(m.Options)) {
		fmt.Fprintf(&b, ` "%s"="%s"`, escape(key), escape(m.Options[key]))
	}
	return b.String() + ";"
}
