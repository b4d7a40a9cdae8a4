package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/config/container"
)

var (
	// dataMount matches a mount that may hold a default log directory.
	dataMount = lazy.Regexp(`/var/lib/kafka|/bitnami(/kafka(/data)?)?/?([:",}\]]|$)|/tmp(/k[\w-]+-logs)?/?([:",}\]]|$)|\$`)
	// mountable are the log directories in which a new volume is writable.
	mountable = []string{container.DataVolume, "/bitnami/kafka/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"}
)

// addVolumes gives a named volume to each broker whose data would go with its container.
func (d *document) addVolumes(root *yaml.Node, brokers []*service) (notes []string) {
	declared := find(entries(root), "volumes")
	if declared.value != nil && !isBlock(declared.value) && len(entries(declared.value)) > 0 {
		return nil
	}
	var names []string
	for _, s := range brokers {
		mounts, name := find(s.fields, "volumes"), s.name+"-data"
		dir := cmp.Or(s.get("LOG_DIRS"), s.get("LOG_DIR"), container.DataVolume)
		unclear := s.has("extends", "env_file", "tmpfs", "volumes_from", "scale", "deploy")
		var items []string
		for _, e := range entries(mounts.value) {
			items = append(items, oneLine(e.value))
		}
		if unclear || slices.ContainsFunc(items, dataMount().MatchString) || !slices.Contains(mountable, dir) ||
			find(entries(declared.value), name).value != nil {
			continue
		}
		if item := quote(name + ":" + dir); isBlock(mounts.value) && !mounts.inherited && mounts.value.Anchor == "" {
			d.addAfter(lastOf(mounts.value), "- "+item)
		} else {
			d.put(s.value, "volumes", "volumes: ["+strings.Join(append(items, fmt.Sprintf("%q", name+":"+dir)), ", ")+"]")
		}
		names = append(names, quote(name)+":")
		notes = append(notes, fmt.Sprintf("%q now keeps its data in the volume %q. docker compose down -v deletes it.", s.name, name))
		if s.get("ZOOKEEPER_CONNECT") == "" { // Quire could have read its anonymous volume
			notes = append(notes, fmt.Sprintf("%q starts empty. To keep the data of an existing container of %q, stop it, and copy its log directory to that volume.", name, s.name))
		}
	}
	if isBlock(declared.value) {
		d.addAfter(lastOf(declared.value), names...)
	} else if len(names) > 0 {
		d.put(root, "volumes", strings.Split("volumes:\n  "+strings.Join(names, "\n  "), "\n")...)
	}
	return notes
}
