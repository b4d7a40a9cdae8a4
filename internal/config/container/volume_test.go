package container

import (
	"strings"
	"testing"
)

func TestDefaultLogDir(t *testing.T) {
	const apache, bitnami = "/tmp/kafka-logs", "/bitnami/kafka/data"
	for _, q := range []struct{ data, mounts, want, warning string }{
		{"", "", DataVolume, ""},
		{"", DataVolume, DataVolume, ""},
		{"", DataVolume + " /tmp", DataVolume, ""},
		{DataVolume, DataVolume, DataVolume, ""},
		{apache, DataVolume, apache, "is lost with this container"},
		{apache + " " + DataVolume, DataVolume, apache, "holds a node's data"},
		{"", apache + " " + DataVolume, apache, ""},
		{"", "/tmp", apache, ""},
		{"", "/bitnami", bitnami, ""},
		{bitnami, "/bitnami/kafka", bitnami, ""},
		{"/kafka/data/1", "/kafka/data", "/kafka/data/1", ""},
		{"", "/var/lib/kafka", besideDataVolume, ""},
		{DataVolume, "/var/lib/kafka", DataVolume, "is lost with this container"},
		{bitnami + " " + DataVolume, "", "", ""},
	} {
		table := "1 0 8:1 /docker/volumes/" + strings.Repeat("a", 64) + "/_data " + DataVolume + " rw - ext4 /dev/sda1 rw\n"
		for target := range strings.FieldsSeq(q.mounts) {
			table += "2 0 8:1 /docker/volumes/named/_data " + target + " rw - ext4 /dev/sda1 rw\n"
		}
		files := map[string]string{"/proc/self/mountinfo": table, DataVolume + "/.keep": ""}
		for dir := range strings.FieldsSeq(q.data) {
			files[dir+"/meta.properties"] = ""
		}
		c, err := Load(tree(t, files), []string{"KAFKA_PROCESS_ROLES=broker"})
		if (err != nil) != (q.want == "") {
			t.Errorf("%+v: %v", q, err)
		} else if err == nil {
			got := c.Effective()["log.dirs"]
			if warnings := strings.Join(c.UnusedVolumes([]string{got}), "\n"); got != q.want || !strings.Contains(warnings, q.warning) || q.warning == "" && warnings != "" {
				t.Errorf("%+v: got %s, %q", q, got, warnings)
			}
		}
	}
}
