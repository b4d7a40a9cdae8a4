package config

import "strings"

// AdminListener is the name under which admin.listener has its own ssl.* settings.
const AdminListener = "ADMIN_HTTP"

// ConsoleListener is the same for console.listener.
const ConsoleListener = "CONSOLE_HTTP"

// SchemaRegistryListener is the same for schema.registry.listener.
const SchemaRegistryListener = "SCHEMA_REGISTRY_HTTP"

// HTTPListener is the same for http.listener.
const HTTPListener = "RECORDS_HTTP"

// ListenerPrefix starts the keys that apply to one listener.
func ListenerPrefix(listener string) string {
	return "listener.name." + strings.ToLower(listener) + "."
}

// WithPrefix returns the values that are set for a family of keys, such as "ssl.", under any of the prefixes.
// The keys lose their prefix. A later prefix overrides an earlier one.
func (l Layers) WithPrefix(family string, prefixes ...string) map[string]string {
	values := map[string]string{}
	for _, prefix := range prefixes {
		for _, layer := range []map[string]string{l.Static, l.DynamicDefault, l.DynamicBroker} {
			for key, value := range layer {
				if strings.HasPrefix(key, prefix+family) {
					values[key[len(prefix):]] = trim(value)
				}
			}
		}
	}
	return values
}
