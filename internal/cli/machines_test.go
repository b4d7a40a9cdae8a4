package cli_test

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestNothingClaimsThatAClusterSurvivesItsOnlyMachine(t *testing.T) {
	t.Parallel()
	c := quiretest.StartCluster(t, 3, quiretest.With("node.machine", "worker"))
	u := user{t, "--bootstrap-server " + c.Addr(1)}
	must.Eventually(t, "the status names the machine", func() bool {
		status := u.run("cluster status", 0, "")
		return strings.HasPrefix(status, "The cluster does not survive the loss of the machine worker,") &&
			strings.Contains(status, "3 of the 3 voters are on worker")
	})
}
