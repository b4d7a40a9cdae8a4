package setup

import (
	"maps"
	"slices"
	"strings"
)

// ownKeys say who and where a node is, so a new node never takes them from the others. The flush setting follows the first node.
var ownKeys = []string{
	"process.roles", "node.id", "broker.id", "broker.rack", "log.dir", "log.dirs", "metadata.log.dir", "cordoned.log.dirs",
	"listeners", "advertised.listeners", "admin.listener", "console.listener", "controller.quorum.bootstrap.servers",
	"controller.quorum.voters", "log.flush.interval.messages", "schema.registry.listener", "http.listener",
}

// sharedSettings returns the settings that have one value in the files of all nodes, and do not point into a node's directory.
func sharedSettings(all []member) map[string]string {
	shared := maps.Clone(all[0].settings)
	maps.DeleteFunc(shared, func(key, value string) bool {
		return slices.Contains(ownKeys, key) || slices.ContainsFunc(all, func(m member) bool {
			other, has := m.settings[key]
			return !has || other != value || strings.Contains(value, "/"+m.name()+"/")
		})
	})
	return shared
}

// withSettings returns a file that was made from a template, with the settings in place of its own lines or after them.
func withSettings(file string, settings map[string]string) string {
	left := maps.Clone(settings)
	line := func(key string) string {
		delete(left, key)
		name := strings.NewReplacer(" ", `\ `, "=", `\=`, ":", `\:`).Replace(escape(key))
		return strings.NewReplacer("\n", `\n`, "\r", `\r`).Replace(name+"="+escape(settings[key])) + "\n"
	}
	var out strings.Builder
	for text := range strings.Lines(file) {
		key, _, _ := strings.Cut(text, "=")
		if _, shared := settings[key]; shared {
			text = line(key)
		}
		out.WriteString(text)
	}
	if len(left) > 0 {
		out.WriteString("\n# All other nodes have these settings.\n")
	}
	for _, key := range slices.Sorted(maps.Keys(left)) {
		out.WriteString(line(key))
	}
	return out.String()
}
