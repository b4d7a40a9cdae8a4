package cli_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/testing/must"
)

// aiokafka commits its position as a non-member when it learns that it was removed.
func TestGroupResetAgainstANonMemberCommit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		overwrites int
		rejoins    bool
		code       int
		offset     int64
		says       string
	}{
		{name: "once", overwrites: 1, rejoins: true, offset: 3, says: "Resetting again"},
		{name: "always", overwrites: 3, code: 1, offset: 17, says: "the reset did not hold: orders-0 is at offset 17, not 3"},
		{name: "never, and no member returns", offset: 3, says: "no member has rejoined"},
	} {
		t.Run(c.name, func(t *testing.T) {
			n := quickGroups(t)
			adm := resetTopic(t, n, 1, 20)
			id := must.Get(adm.ListTopics(t.Context(), "orders"))["orders"].ID
			cl := must.Get(kgo.NewClient(kgo.SeedBrokers(n.Addr())))
			defer cl.Close()
			joinClassic(t, cl)
			timeout := "1m"
			if c.overwrites == 0 {
				timeout = "4s"
			}
			var code int
			var stderr string
			done := make(chan struct{})
			go func() {
				defer close(done)
				code, _, stderr = quire1(t, "group", "reset", "g", "--bootstrap-server", n.Addr(),
					"--topic", "orders", "--to-offset", "3", "--execute", "--timeout", timeout)
			}()
			awaitReset := func() {
				must.Eventually(t, "the offset is reset", func() bool { return sumCommitted(t, adm, "g") == 3 })
			}
			for range c.overwrites {
				awaitReset()
				if code := (rawMember{generation: -1}).commit(t, cl, id, 17); code != 0 {
					t.Fatalf("the commit is refused: %d", code)
				}
			}
			if c.rejoins {
				awaitReset()
				joinClassic(t, cl)
			}
			<-done
			if at := sumCommitted(t, adm, "g"); code != c.code || at != c.offset || !strings.Contains(stderr, c.says) {
				t.Errorf("code %d, offset %d: %s", code, at, stderr)
			}
		})
	}
}
