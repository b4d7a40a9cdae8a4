package mirror_test

import (
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
)

func (p *place) describe(topic string) private.BackupTopic {
	return must.Get(p.cluster().Describe(p.t.Context(), transfer.AnyAddress))[topic]
}

// createCopyOfT creates a topic that has records of t, in the way that config says.
func (p *place) createCopyOfT(topic, config string) {
	p.CreateTopic(topic, 1)
	p.configureTopic(topic, config, new("t"))
}

func (p *place) wantCopyOfT(topic string, deadLetters bool) {
	p.t.Helper()
	same(p.t, "the originals of "+topic, p.describe(topic).Originals,
		[]private.Original{{Name: "t", ID: p.describe("t").ID, DeadLetters: deadLetters}})
}

// keeps I20
func TestACopyHasTheOriginalsOfItsSource(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.createCopyOfT("letters", metadata.DeadLettersOfConfig)
		p.from.CreateTopic("last", 1)
		p.start()
		p.to.wantCopyOfT("letters", true)

		p.to.deleteTopic("t") // so it is copied anew, with another id
		settle()
		p.to.wantCopyOfT("letters", true)

		p.kill()
		p.from.configureTopic("last", metadata.CopyOfConfig, new("t"))
		p.promote()
		p.to.wantCopyOfT("last", false)

		p.restore()
		p.to.createCopyOfT("abroad", metadata.CopyOfConfig)
		newPair(p.to, p.from).start()
		p.from.wantCopyOfT("abroad", false)
		p.from.wantCopyOfT("letters", true)
	})
}
