package compose

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config/container"
)

// A Broker is the container of a broker or controller, as far as a compose file tells.
type Broker struct {
	container.Preview
	Service string
	// Guessed are the variables with a part that comes from the shell, in whose place Environ has a guess.
	Guessed []string
	// Incomplete means that the node may get other settings, from a script, a file or the shell.
	Incomplete bool
}

// guess is valid as a host, a port, an id and a password.
const guess = "1"

// substitution matches Compose's $$, $NAME and ${NAME}, the last with an operator and its argument, which may have one more of them.
var substitution = lazy.Regexp(`\$(?:\$|[A-Za-z_]\w*|\{\w+(?::?([-?+])((?:\$\{[^}]*}|[^}])*))?})`)

// interpolate gives each of the shell's variables its default. known is false if one has none.
func interpolate(text string) (value string, known bool) {
	known = true
	value = substitution().ReplaceAllStringFunc(text, func(match string) string {
		switch m := substitution().FindStringSubmatch(match); {
		case match == "$$":
			return "$"
		case m[1] == "-":
			fallback, ok := interpolate(m[2])
			known = known && ok
			return fallback
		}
		known = false
		return guess
	})
	return value, known
}

// Brokers returns the services of a compose file that run image as a node.
func Brokers(text, image string) ([]Broker, error) {
	_, services, _, err := parse(text)
	if err != nil {
		return nil, err
	}
	var brokers []Broker
	for _, s := range services {
		if s.field("image") == image && s.runsNode() {
			brokers = append(brokers, s.describe())
		}
	}
	return brokers, nil
}

func (s *service) has(fields ...string) bool {
	return slices.ContainsFunc(fields, func(name string) bool { return find(s.fields, name).value != nil })
}

func (s *service) describe() Broker {
	b := Broker{Service: s.name, Incomplete: s.has("command", "entrypoint", "env_file", "extends")}
	for _, e := range s.env {
		text, given := e.text()
		if value, _ := interpolate(text); given {
			b.Environ = append(b.Environ, e.name+"="+value)
		}
		_, known := interpolate(listenerHost().ReplaceAllString(text, "://:")) // no host makes a listener invalid
		if (!given || !known) && strings.HasPrefix(e.name, "KAFKA_") {
			b.Guessed = append(b.Guessed, e.name)
		}
		b.Incomplete = b.Incomplete || strings.HasSuffix(e.name, "_COMMAND") || strings.HasSuffix(e.name, "_FILE")
	}
	for _, m := range slices.Concat(s.mounts("volumes", "/"), s.mounts("secrets", "/run/secrets"), s.mounts("configs", "/")) {
		if b.Mounts = append(b.Mounts, m.target); !volumeName().MatchString(m.source) {
			b.Writable = append(b.Writable, m.target)
		}
	}
	if s.has("user", "tmpfs", "extends", "volumes_from", "build") {
		b.Writable = append(b.Writable, "/")
	}
	b.Incomplete = b.Incomplete || b.MountsSettings()
	if s.has("command", "entrypoint", "extends", "volumes_from", "build") { // any file may be there
		b.Mounts = append(b.Mounts, "/")
	}
	return b
}

// A mount is an item of a service's volumes, secrets or configs.
type mount struct{ source, target string }

// mounts lists a field. A relative target is below dir.
func (s *service) mounts(field, dir string) (all []mount) {
	for _, e := range entries(find(s.fields, field).value) {
		long := entries(e.value)
		source, _ := find(long, "source").text()
		target, _ := find(long, "target").text()
		text, _ := interpolate(cmp.Or(target, source, resolve(e.value).Value))
		if i := strings.LastIndex(text, ":/"); i >= 0 { // SOURCE:TARGET:MODE, where SOURCE may have a drive letter
			source, text = resolve(e.value).Value, text[i+1:]
			source, _, _ = strings.Cut(source, ":/")
		}
		if target, _, _ = strings.Cut(text, ":"); !path.IsAbs(target) {
			target = path.Join(dir, target)
		}
		all = append(all, mount{source, target})
	}
	return all
}

// volumeName matches the source of a named volume, which has the owner of the image's directory, or else root.
var volumeName = lazy.Regexp(`^\w[\w.-]*$`)
