package declared

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/config"
)

// Option returns the row of a config that a file can declare for the cluster, a topic or a group.
func Option(kind Kind, key string) (*config.Option, error) {
	o, err := lookUp(kind, key)
	if err == nil && o.Sensitive() {
		return nil, fmt.Errorf("%s is a secret, which does not belong in this file: set it with quire cluster config", key)
	}
	return o, err
}

func lookUp(kind Kind, key string) (*config.Option, error) {
	switch kind {
	case TopicKind:
		return manage.TopicOption(key)
	case GroupKind:
		return manage.GroupOption(key)
	}
	return manage.ClusterOption(key)
}

// Canonical returns one spelling of a config's value, so that equal values compare as equal.
func Canonical(kind Kind, key, value string) string {
	o, err := Option(kind, key)
	if err != nil || o.Validate(value) != nil {
		return value
	}
	value = config.TopicValue(o, map[string]string{o.Key: value}, config.Layers{}).Text
	if strings.HasSuffix(key, "cleanup.policy") {
		return strings.Join(slices.Sorted(slices.Values(config.SplitList(value))), ",")
	}
	return value
}

// WithUnit writes a config's value as a person would, such as 30d or 10GiB, if that loses nothing.
func WithUnit(key, value string) string {
	meaning := manage.Meaning(key, value)
	if n, err := strconv.ParseInt(value, 10, 64); err == nil && strings.HasSuffix(key, ".bytes") && n > 0 {
		meaning = exactSize(n)
	}
	if plain, err := manage.WithoutUnit(key, meaning); meaning == "" || err != nil || plain != value {
		return value
	}
	return meaning
}

func exactSize(n int64) string {
	for _, unit := range []struct {
		name  string
		bytes int64
	}{{"TiB", 1 << 40}, {"TB", 1e12}, {"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}} {
		if n%unit.bytes == 0 {
			return strconv.FormatInt(n/unit.bytes, 10) + unit.name
		}
	}
	if n < 1<<10 {
		return strconv.FormatInt(n, 10) + "B"
	}
	return strconv.FormatInt(n, 10)
}

// configs reads a mapping of configs into a thing's.
func (r *reader) configs(f field, of Ref, into Configs) {
	for _, c := range r.fields(f) {
		key := strings.ToLower(c.name)
		if value, ok := r.config(c, of.Kind, key); ok {
			r.setConfig(c, of.With(key), value, into)
		}
	}
}

func (r *reader) setConfig(f field, of Ref, value *string, into Configs) {
	if _, twice := into[of.Key]; twice {
		r.problemf(f, "%s is set twice for %v", of.Key, of)
	}
	into[of.Key] = value
	r.set.places[of] = r.placeOf(f)
}

func (r *reader) config(f field, kind Kind, key string) (value *string, ok bool) {
	o, err := Option(kind, key)
	if err != nil {
		r.problemf(f, "%v", err)
		return nil, false
	}
	if f.isDefault() {
		return nil, true
	}
	var text string
	if o.Type == config.List {
		text = strings.Join(r.list(f), ",")
	} else if text, ok = r.text(f); !ok {
		return nil, false
	}
	if text, err = manage.WithoutUnit(key, text); err == nil {
		err = o.Validate(text)
	}
	if err != nil {
		r.problemf(f, "%s: %v", f.name, err)
		return nil, false
	}
	return new(Canonical(kind, key, text)), true
}
