package mirror_test

import (
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/quiretest"
)

// keeps I19
func TestACopyIsAsDurableAsItsSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := newPlace(t, 2, quiretest.With("unclean.leader.election.enable", "true"), quiretest.With("min.insync.replicas", "1"))
		p := newPair(newPlace(t, 3), target)
		p.from.CreateTopic("t", 1, "min.insync.replicas=3", "flush.messages=5")
		p.start()
		want := map[string]string{"min.insync.replicas": "2", "flush.messages": "5", "unclean.leader.election.enable": "false"}
		same(t, "the configs of a new copy", p.to.configs(), want)

		p.from.configure("flush.messages", new("1"))
		p.from.configure("min.insync.replicas", new("1"))
		p.to.configure("flush.ms", new("10"))
		settle()
		p.to.failOver()
		want["flush.messages"], want["flush.ms"] = "1", "10"
		same(t, "the configs, which only get stricter", p.to.configs(), want)
	})
}
