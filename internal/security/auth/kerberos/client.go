package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	krb "github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/quire-log/quire/internal/security/auth"
)

type client struct {
	config              *config.Config
	jaas                map[string]string
	service             string
	useKeytab, useCache bool
	tickets             sync.Map // host name to *auth.CredentialCache[ticket]
}

// A ticket is a Kerberos ticket with what its holder knows of it.
type ticket struct {
	sealed messages.Ticket
	key    types.EncryptionKey
	name   types.PrincipalName
	realm  string
}

// NewClient reads a client's sasl.* properties and JAAS options.
func NewClient(properties, jaas map[string]string) (_ sasl.Mechanism, err error) {
	c := &client{
		jaas: jaas, service: cmp.Or(jaas["serviceName"], properties["sasl.kerberos.service.name"]),
		useKeytab: jaas["keyTab"] != "" && jaas["principal"] != "", useCache: strings.EqualFold(jaas["useTicketCache"], "true"),
	}
	switch {
	case !c.useKeytab && !c.useCache:
		return nil, errors.New("sasl.mechanism=GSSAPI needs the JAAS options keyTab and principal, or useTicketCache=true")
	case c.service == "":
		return nil, errors.New("GSSAPI needs sasl.kerberos.service.name, or the JAAS option serviceName")
	}
	c.config, err = loadConfig()
	return c, err
}

func (*client) Name() string { return Name }

func (c *client) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, nil, err
	}
	if net.ParseIP(host) != nil { // as in Java, an address stands for its host name if it has one
		if names, _ := net.DefaultResolver.LookupAddr(ctx, host); len(names) > 0 {
			host = names[0]
		}
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	cache, _ := c.tickets.LoadOrStore(host, new(auth.CredentialCache[ticket]))
	t, err := cache.(*auth.CredentialCache[ticket]).Get(ctx, func() (ticket, time.Time, error) { return c.serviceTicket(host) })
	if err != nil {
		return nil, nil, fmt.Errorf("cannot get a Kerberos ticket for %s/%s: %w", c.service, host, err)
	}
	return t.begin()
}

func (c *client) serviceTicket(host string) (t ticket, expires time.Time, err error) {
	defer recoverAs(&err, "the KDC's response is malformed")
	if c.useCache {
		t, err = c.cachedTGT()
	}
	if c.useKeytab && (!c.useCache || err != nil) {
		t, err = c.newTGT()
	}
	if err != nil {
		return t, expires, err
	}
	kdc := krb.NewWithPassword(t.name.PrincipalNameString(), t.realm, "", c.config)
	defer kdc.Destroy()
	exchange := func(service, realm string) error {
		_, rep, err := kdc.TGSREQGenerateAndExchange(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, service), realm, t.sealed, t.key, false)
		t.sealed, t.key, expires = rep.Ticket, rep.DecryptedEncPart.Key, rep.DecryptedEncPart.EndTime
		return err
	}
	realm := cmp.Or(c.config.ResolveRealm(host), t.realm)
	if realm != t.realm {
		err = exchange("krbtgt/"+realm, t.realm)
	}
	if err == nil {
		err = exchange(c.service+"/"+host, realm)
	}
	return t, expires, err
}

// newTGT gets a ticket-granting ticket with the keytab.
func (c *client) newTGT() (t ticket, err error) {
	keys, err := loadKeytab(c.jaas["keyTab"])
	if err != nil {
		return t, err
	}
	name, realm := types.ParseSPNString(c.jaas["principal"])
	realm = cmp.Or(realm, c.config.LibDefaults.DefaultRealm)
	req, err := messages.NewASReqForTGT(realm, c.config, name)
	if err != nil {
		return t, err
	}
	req.PAData = nil // the library would send an empty list, which RFC 4120 forbids and ApacheDS refuses
	rep, err := krb.NewWithKeytab(name.PrincipalNameString(), realm, keys, c.config, krb.DisablePAFXFAST(true)).ASExchange(realm, req, 0)
	return ticket{rep.Ticket, rep.DecryptedEncPart.Key, name, realm}, err
}

// cachedTGT returns the ticket-granting ticket that kinit stored.
func (c *client) cachedTGT() (t ticket, err error) {
	cache, err := loadTicketCache(c.jaas["ticketCache"])
	if err != nil {
		return t, err
	}
	t.name, t.realm = cache.GetClientPrincipalName(), cache.GetClientRealm()
	if want, name := c.jaas["principal"], t.name.PrincipalNameString(); want != "" && want != name && want != name+"@"+t.realm {
		return t, fmt.Errorf("the ticket cache belongs to %s@%s, not to %s", name, t.realm, want)
	}
	entry, ok := cache.GetEntry(types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+t.realm))
	if !ok || time.Now().After(entry.EndTime) {
		return t, errors.New("the ticket cache has no valid ticket-granting ticket; run kinit")
	}
	t.key = entry.Key
	err = t.sealed.Unmarshal(entry.Ticket)
	return t, err
}

// begin makes the AP-REQ. The server proves itself by signing its offer with the new subkey.
func (t ticket) begin() (sasl.Session, []byte, error) {
	a, err := types.NewAuthenticator(t.realm, t.name)
	if err == nil {
		err = a.GenerateSeqNumberAndSubKey(t.key.KeyType, len(t.key.KeyValue))
	}
	if err != nil {
		return nil, nil, err
	}
	// RFC 4121: the length of the channel bindings, 16 zero bytes for none, and the context flags.
	a.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: []byte{0: 16, 20: gssapi.ContextFlagInteg, 23: 0}}
	req, err := messages.NewAPReq(t.sealed, t.key, a)
	if err != nil {
		return nil, nil, err
	}
	message, err := req.Marshal()
	return session{a.SubKey, a.SeqNumber}, contextToken(requestHeader, message), err
}

type session struct {
	key      types.EncryptionKey
	sequence int64
}

func (s session) Challenge(offer []byte) (done bool, choice []byte, err error) {
	if err := acceptor.checkLayerToken(offer, s.key); err != nil {
		return false, nil, err
	}
	choice, err = initiator.layerToken(s.key, s.sequence)
	return true, choice, err
}
