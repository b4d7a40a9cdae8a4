package container

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestDockerMistakesAreNamed(t *testing.T) {
	root, env := t.TempDir(), []string{`CLUSTER_ID="abc"`, "KAFKA_NODE_ID=1"}
	if c, err := Load(root, env); err != nil || !strings.Contains(fmt.Sprint(c.Warnings), "CLUSTER_ID contains quotes") {
		t.Errorf("a quoted id: %+v, %v", c, err)
	}
	if err := os.MkdirAll(filepath.Join(root, MountedFile), 0o755); err != nil {
		t.Fatal(err)
	}
	if _, err := Load(root, env); !strings.Contains(fmt.Sprint(err), "the source file does not exist") {
		t.Errorf("a directory in place of the file: %v", err)
	}
}

func TestByteOrderMarkBeforeAName(t *testing.T) {
	const first = "\ufeffKAFKA_LOG_DIRS=/a\r"
	for want, env := range map[string][]string{"/a": {first}, "/b": {first, "KAFKA_LOG_DIRS=/b"}, "/c": {"KAFKA_LOG_DIRS=/c", first}} {
		c, err := Load(tree(t, nil), env)
		must.Succeed(t, err)
		if c.Properties["log.dirs"] != want || len(c.Warnings) > 0 {
			t.Errorf("%q: %q, %q", env, c.Properties, c.Warnings)
		}
	}
}

func TestSpaceInAName(t *testing.T) {
	for variable, applied := range map[string]bool{
		"KAFKA_NUM_PARTITIONS =3": true, "KAFKA_NUM_PARTITIONS\t=3": true, " KAFKA_NUM_PARTITIONS=3": false,
		"CLUSTER_ID =3": false, "KAFKA_LOG4J_ROOT_LOGLEVEL =WARN": false,
	} {
		c, err := Load(tree(t, nil), []string{variable})
		must.Succeed(t, err)
		warnings := strings.Join(c.Warnings, "\n")
		if (c.Properties["num.partitions"] == "3") != applied || (warnings == "") != applied || !applied && !strings.Contains(warnings, "remove the space") {
			t.Errorf("%q: %q, %q", variable, c.Properties, warnings)
		}
	}
}

func TestMissingFileIsNamedUnlessItMayBeAPassword(t *testing.T) {
	for variable, named := range map[string]bool{
		"KAFKA_CLIENT_PASSWORDS_FILE=/run/secrets/users.txt": true, "KAFKA_SSL_KEYSTORE_FILENAME=broker.jks": true,
		"KAFKA_CLIENT_PASSWORDS_FILE=hunter2": false, "KAFKA_CLIENT_PASSWORDS_FILE=/hunter2": false, "KAFKA_SSL_KEYSTORE_CREDENTIALS=hunter2": false,
	} {
		_, err := Load(tree(t, nil), []string{"KAFKA_ADVERTISED_LISTENERS=SSL://a:1", variable})
		if _, value, _ := strings.Cut(variable, "="); err == nil || strings.Contains(err.Error(), value) != named {
			t.Errorf("%s: %v", variable, err)
		}
	}
}
