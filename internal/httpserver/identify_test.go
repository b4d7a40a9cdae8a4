package httpserver

import (
	"testing"

	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/wire"
)

// keeps I4
func TestTheInterBrokerListenerIdentifiesClientsOnlyIfNoOtherNeedsALogin(t *testing.T) {
	brokers := Listener{Name: "B", Certificate: true, Clients: &tlsconfig.Config{}, InterBroker: true}
	for want, other := range map[string]Listener{
		"B": {Name: "C"},
		"C": {Name: "C", Certificate: true, Clients: brokers.Clients},
		"":  {Name: "C", Certificate: true, Clients: brokers.Clients, Login: &wire.Login{}},
	} {
		var got string
		for _, l := range certificateListeners([]Listener{brokers, other}) {
			got += l.Name
		}
		if got != want {
			t.Errorf("beside %+v: got %q, want %q", other, got, want)
		}
	}
}
