package kerberos

import (
	"bytes"
	"cmp"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/namerules"
)

// A Server is the mechanism of one listener. It never contacts the KDC.
type Server struct {
	keytab    string
	service   types.PrincipalName
	realm     string
	skew      time.Duration
	rules     *namerules.Kerberos
	permitted []int32 // encryption types; nil: all
}

// NewServer reads a listener's sasl.* properties and JAAS options.
func NewServer(properties, jaas map[string]string) (*Server, error) {
	if jaas["keyTab"] == "" || jaas["principal"] == "" {
		return nil, errors.New("GSSAPI, the default of sasl.enabled.mechanisms, needs the JAAS options keyTab and principal")
	}
	conf, err := loadConfig()
	if err != nil {
		return nil, err
	}
	service, realm := types.ParseSPNString(jaas["principal"])
	s := &Server{keytab: jaas["keyTab"], service: service, realm: cmp.Or(realm, conf.LibDefaults.DefaultRealm), skew: conf.LibDefaults.Clockskew}
	if !slices.Equal(conf.LibDefaults.PermittedEnctypes, config.New().LibDefaults.PermittedEnctypes) && !slices.Contains(conf.LibDefaults.PermittedEnctypes, "DEFAULT") {
		s.permitted = conf.LibDefaults.PermittedEnctypeIDs
	}
	s.rules, err = namerules.ParseKerberos(cmp.Or(properties["sasl.kerberos.principal.to.local.rules"], "DEFAULT"), cmp.Or(conf.LibDefaults.DefaultRealm, realm))
	if err != nil {
		return nil, err
	}
	keys, err := loadKeytab(s.keytab)
	if err != nil {
		return nil, err
	}
	for _, entry := range keys.Entries {
		if entry.Principal.Realm == s.realm && slices.Equal(entry.Principal.Components, service.NameString) {
			return s, nil
		}
	}
	return nil, fmt.Errorf("%s has no key of %s@%s", s.keytab, service.PrincipalNameString(), s.realm)
}

func (*Server) Name() string { return Name }

// Begin starts an exchange. The two middle messages occur only if the client asks for mutual authentication.
//
//	client  AP-REQ
//	server  AP-REP
//	client  (empty)
//	server  offer of security layers
//	client  its choice
func (s *Server) Begin() auth.Exchange {
	e := &exchange{server: s}
	e.next = e.accept
	return e
}

func (s *Server) verify(token []byte) (*messages.APReq, error) {
	req := new(messages.APReq)
	if message, ok := parseContextToken(requestHeader, token); !ok || req.Unmarshal(message) != nil {
		return nil, errors.New("the token is not a Kerberos AP-REQ")
	}
	keys, err := loadKeytab(s.keytab)
	if err != nil {
		return nil, err
	}
	if s.permitted != nil && !slices.Contains(s.permitted, req.Ticket.EncPart.EType) {
		return nil, fmt.Errorf("the ticket's encryption type %d is not among permitted_enctypes of krb5.conf", req.Ticket.EncPart.EType)
	}
	if keys = s.keyOf(&req.Ticket, keys); keys == nil {
		return nil, fmt.Errorf("no key of %s@%s decrypts the ticket for %.200q (key version %d, encryption type %d)", s.service.PrincipalNameString(), s.realm,
			req.Ticket.SName.PrincipalNameString()+"@"+req.Ticket.Realm, req.Ticket.EncPart.KVNO, req.Ticket.EncPart.EType)
	}
	var address types.HostAddress
	if listed := req.Ticket.DecryptedEncPart.CAddr; len(listed) > 0 { // Kafka does not check a ticket's addresses
		address = listed[0]
	}
	if ok, err := req.Verify(keys, s.skew, address, &s.service); !ok {
		return nil, cmp.Or(err, errors.New("the ticket is not valid"))
	}
	return req, replays.add(req.EncryptedAuthenticator.Cipher, s.skew)
}

// keyOf returns a keytab with the service's key that decrypts a ticket, or nil. Key versions are not compared, because a
// keytab that was made from a password need not have the KDC's.
func (s *Server) keyOf(t *messages.Ticket, keys *keytab.Keytab) *keytab.Keytab {
	for _, entry := range keys.Entries {
		one := keytab.New()
		entry.KVNO = uint32(t.EncPart.KVNO)
		if one.Entries = append(one.Entries, entry); t.Realm == s.realm && t.DecryptEncPart(one, &s.service) == nil {
			return one
		}
	}
	return nil
}

type exchange struct {
	server   *Server
	next     func(token []byte) ([]byte, error) // nil: the exchange is over
	key      types.EncryptionKey
	sequence int64
	user     string
	result   auth.Result
}

func (e *exchange) Result() auth.Result { return e.result }

func (e *exchange) Step(token []byte) (answer []byte, done bool, err error) {
	if answer, err = e.step(bytes.Clone(token)); err != nil {
		e.next = nil
		return nil, false, auth.Refuse(Name, err.Error())
	}
	return answer, e.next == nil, nil
}

func (e *exchange) step(token []byte) (_ []byte, err error) {
	if e.next == nil {
		return nil, errors.New("a token after the end of the exchange")
	}
	defer recoverAs(&err, "the token is malformed")
	return e.next(token)
}

func (e *exchange) accept(token []byte) ([]byte, error) {
	req, err := e.server.verify(token)
	if err != nil {
		return nil, err
	}
	ticket := req.Ticket.DecryptedEncPart // keeps I1
	e.result.Claimed = ticket.CName.PrincipalNameString() + "@" + ticket.CRealm
	if e.user, err = e.server.rules.Apply(ticket.CName.NameString, ticket.CRealm); err != nil {
		return nil, err
	}
	e.key, e.sequence = ticket.Key, req.Authenticator.SeqNumber
	if len(req.Authenticator.SubKey.KeyValue) > 0 {
		e.key = req.Authenticator.SubKey
	}
	if req.APOptions.At(flags.APOptionMutualRequired) == 0 {
		return e.offer(nil)
	}
	e.next = e.offer
	return reply(req)
}

func reply(req *messages.APReq) ([]byte, error) {
	a := req.Authenticator
	part, err := asn1.Marshal(messages.EncAPRepPart{CTime: a.CTime, Cusec: a.Cusec, SequenceNumber: a.SeqNumber})
	if err != nil {
		return nil, err
	}
	sealed, err := crypto.GetEncryptedData(asn1tools.AddASNAppTag(part, asnAppTag.EncAPRepPart), req.Ticket.DecryptedEncPart.Key, keyusage.AP_REP_ENCPART, 0)
	if err != nil {
		return nil, err
	}
	message, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: sealed})
	return contextToken(replyHeader, asn1tools.AddASNAppTag(message, asnAppTag.APREP)), err
}

func (e *exchange) offer([]byte) ([]byte, error) {
	e.next = e.finish
	return acceptor.layerToken(e.key, e.sequence)
}

func (e *exchange) finish(token []byte) ([]byte, error) {
	if err := initiator.checkLayerToken(token, e.key); err != nil {
		return nil, err
	}
	e.next, e.result.Principal = nil, auth.User(e.user)
	return []byte{}, nil
}
