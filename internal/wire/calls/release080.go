package calls

import (
	"bytes"
	"encoding/json"
	"errors"
	"net/http"
	"net/netip"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth"
)

// This file has the forms of 0.8.0, which nodes and commands of that release send and expect.

var formerServices = map[int16]Service{private.ConsoleKey: Console, private.SchemaRegistryKey: Registry, private.SchemaLeaderKey: Registry}

var formerDecoders = map[int16]func([]byte) (Call, error){
	private.ConsoleKey: decodeConsole, private.SchemaRegistryKey: decodeRegistry, private.SchemaLeaderKey: decodeLeader,
}

type formerRequest struct {
	Method, URL string
	Body        []byte
}

type consoleRequest struct {
	formerRequest
	Caller struct {
		User    string
		Groups  auth.Groups `json:",omitempty"`
		Address netip.Addr
	}
	Relayed, Local bool
}

type leaderRequest struct {
	Read      json.RawMessage `json:",omitempty"`
	Change    *formerRequest  `json:",omitempty"`
	Principal auth.Principal
	Host      netip.Addr
	Internal  bool // the caller is the node itself
}

func (r formerRequest) call(to Service, caller *Caller) Call {
	return Call{Service: to, Method: r.Method, URL: r.URL, Body: r.Body, For: caller}
}

func unmarshalFormer(request []byte, into any) error {
	return json.Unmarshal(bytes.TrimPrefix(request, []byte(private.GroupsMark)), into)
}

func decodeConsole(request []byte) (Call, error) {
	var r consoleRequest
	err := unmarshalFormer(request, &r)
	c := r.call(Console, &Caller{Principal: auth.Principal{Name: r.Caller.User, Groups: r.Caller.Groups}, Host: r.Caller.Address})
	c.Relayed, c.Local = r.Relayed, r.Local
	return c, err
}

func decodeRegistry(request []byte) (Call, error) {
	var r formerRequest
	err := json.Unmarshal(request, &r)
	return r.call(Registry, nil), err
}

func decodeLeader(request []byte) (Call, error) {
	var r leaderRequest
	err := unmarshalFormer(request, &r)
	switch {
	case r.Change == nil:
		return Call{Service: RegistryLog, Body: r.Read, For: &Caller{}}, err
	case r.Internal:
		return r.Change.call(Registry, &Caller{}), err
	case r.Principal.Name == "":
		err = errors.Join(err, errors.New("it names no caller"))
	}
	return r.Change.call(Registry, &Caller{Principal: r.Principal, Host: r.Host}), err
}

func (c Call) formerMessage() (*private.Message, error) {
	plain := formerRequest{c.Method, c.URL, c.Body}
	key, request := private.SchemaLeaderKey, any(nil)
	switch {
	case c.Service == Console:
		r := consoleRequest{formerRequest: plain, Relayed: c.Relayed, Local: c.Local}
		r.Caller.User, r.Caller.Groups, r.Caller.Address = c.For.Principal.Name, c.For.Principal.Groups, c.For.Host
		key, request = private.ConsoleKey, r
	case c.Service == Registry && c.For == nil:
		key, request = private.SchemaRegistryKey, plain
	case c.Service == Registry:
		request = leaderRequest{Change: &plain, Principal: c.For.Principal, Host: c.For.Host, Internal: *c.For == Caller{}}
	case c.Service == RegistryLog:
		request = leaderRequest{Read: c.Body}
	default:
		return nil, ErrOlderRelease
	}
	body, err := json.Marshal(request)
	if c.For != nil && c.For.Principal.Groups != "" {
		body = append([]byte(private.GroupsMark), body...)
	}
	return &private.Message{APIKey: key, Body: body}, err
}

// refusedTheForm recognises the answer of 0.8.0, which takes the whole request for a URL that is invalid or too long.
// The registry's own errors are JSON.
func refusedTheForm(status int, body []byte) bool {
	return (status == http.StatusBadRequest || status == http.StatusRequestURITooLong) && !json.Valid(body)
}
