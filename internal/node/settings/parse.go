package settings

import (
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/wire"
)

// Parse resolves each field from the layers. A value that its row refuses is passed over, as config.BrokerValue does.
func Parse[T Static | Dynamic](l config.Layers) *T {
	var parsed T
	fill(reflect.ValueOf(&parsed).Elem(), l.Static, l.Of)
	return &parsed
}

// ParseLogin resolves the settings of a listener and, unless it is empty, of a mechanism.
func ParseLogin(static map[string]string, listener, mechanism string) (login Login) {
	prefix := config.ListenerPrefix(listener)
	fill(reflect.ValueOf(&login).Elem(), static, func(key string) config.Value {
		for _, own := range []string{prefix + strings.ToLower(mechanism) + "." + key, prefix + key} {
			if text, ok := static[own]; ok {
				return config.Layers{Static: map[string]string{key: text}}.Of(key)
			}
		}
		return config.Layers{Static: static}.Of(key)
	})
	return login
}

func fill(s reflect.Value, static map[string]string, resolve func(key string) config.Value) {
	for field, value := range s.Fields() {
		key, read := field.Tag.Get("key"), field.Tag.Get("read")
		switch text, isSet := static[key]; {
		case key == "":
			fill(value, static, resolve)
		case read == "raw":
			value.SetString(text)
		case read == "tuned":
			if v := resolve(key); strings.TrimSpace(v.Text) != v.Option.Default {
				set(value, v)
			}
		case read != "ifset" || isSet:
			set(value, resolve(key))
		}
	}
}

func set(field reflect.Value, v config.Value) {
	switch kind := field.Kind(); {
	case kind == reflect.Pointer:
		if !v.Null {
			field.Set(reflect.New(field.Type().Elem()))
			set(field.Elem(), v)
		}
	case field.Type() == reflect.TypeFor[time.Duration]():
		unit := time.Millisecond
		if strings.HasSuffix(v.Option.Key, ".seconds") {
			unit = time.Second
		}
		field.SetInt(int64(max(v.Duration(unit), -unit)))
	case field.CanInt():
		field.SetInt(v.Int64())
	case field.CanFloat():
		field.SetFloat(v.Float())
	case kind == reflect.Bool:
		field.SetBool(v.Bool())
	case kind == reflect.Slice:
		field.Set(reflect.ValueOf(v.Items()))
	default:
		field.SetString(v.Text)
	}
}

// ConnectionLimits resolves the limits of a node and of its listeners. A limit that no layer sets is wire.Unlimited.
func ConnectionLimits(l config.Layers, listeners []string) wire.ConnectionLimits {
	limit := func(key string) int {
		// Releases before 0.6.0 stored dynamic values that lock the node.
		dynamic := slices.DeleteFunc([]string{l.DynamicBroker[key], l.DynamicDefault[key]}, func(value string) bool {
			return config.ClosesListeners(key, value)
		})
		for _, value := range append(dynamic, l.Static[key]) {
			if v, err := strconv.Atoi(strings.TrimSpace(value)); err == nil { // values were validated when they were set
				return v
			}
		}
		return wire.Unlimited
	}
	quota := func(prefix string) wire.ConnectionQuota {
		return wire.ConnectionQuota{Max: limit(prefix + "max.connections"), CreationRate: limit(prefix + "max.connection.creation.rate")}
	}
	limits := wire.ConnectionLimits{ConnectionQuota: quota(""), Listeners: map[string]wire.ConnectionQuota{}, PerIP: limit("max.connections.per.ip")}
	for _, name := range listeners {
		limits.Listeners[name] = quota(config.ListenerPrefix(name))
	}
	return limits
}
