package bench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkApply times quire apply and quire export for topics with five ACLs each.
func BenchmarkApply(b *testing.B) {
	b.Setenv("KAFKA_BIN", "")
	for _, topics := range []int{1000, 10_000} {
		b.Run(fmt.Sprint("topics=", topics), func(b *testing.B) {
			eachClusterOf(b, 1, func(c *cluster) {
				c.set("super.users=User:ANONYMOUS\nauthorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n")
				c.start(0)
				timed := func(unit string, args ...string) figure {
					began := time.Now()
					out, err := exec.Command(must.Get(program()), append(args, "--bootstrap-server", c.nodes[0].addr)...).CombinedOutput()
					if err != nil {
						c.b.Fatalf("%v: %.2000s", err, out)
					}
					return figure{unit, time.Since(began).Seconds()}
				}
				same, changed := teamsFile(c.b, topics, "30d"), teamsFile(c.b, topics, "7d")
				c.b.Logf("creating them took %.1f s", timed("", "apply", same, "--yes").value)
				reportRounds(c.b, func() []figure {
					return []figure{
						timed("empty plan s", "apply", same, "--dry-run"), timed("full plan s", "apply", changed, "--dry-run"),
						timed("export s", "export"),
					}
				})
			})
		})
	}
}

// teamsFile names each user's group after the retention, so that another retention changes every topic and every user.
func teamsFile(b *testing.B, teams int, retention string) string {
	var topics, users strings.Builder
	for i := range teams {
		fmt.Fprintf(&topics, "  t%d: {partitions: 1, retention: %s}\n", i, retention)
		fmt.Fprintf(&users, "  u%d: {writes: t%[1]d, reads: t%[1]d, groups: g%[1]d-%s}\n", i, retention)
	}
	path := filepath.Join(b.TempDir(), "teams.yaml")
	must.Succeed(b, os.WriteFile(path, []byte("topics:\n"+topics.String()+"users:\n"+users.String()), 0o600))
	return path
}
