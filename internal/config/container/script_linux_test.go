package container

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

func TestStartScriptKeepsVariablesWithHyphens(t *testing.T) {
	const variable = "KAFKA_LISTENER_NAME_A_SCRAM-SHA-512_SASL_JAAS_CONFIG=x"
	// The script passes its arguments to env, which runs this command in place of the node.
	script := exec.Command("../../../packaging/image/run", "bash", "-c", "env")
	script.Env = []string{"PATH=" + os.Getenv("PATH"), variable}
	out, err := script.Output()
	must.Succeed(t, err)
	if !strings.Contains(string(out), variable) {
		t.Errorf("the node would get only:\n%s", out)
	}
}
