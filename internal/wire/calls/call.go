package calls

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/auth"
)

// A Service is the start of the targets that one handler serves.
type Service string

// The services.
const (
	Admin    Service = ""
	Console  Service = "/console:"
	Registry Service = "/registry:"
	// RegistryLog reads the topic _schemas at its leader.
	RegistryLog Service = "/schemas-log:"
	// KafkaAPI runs one of Kafka's requests.
	KafkaAPI Service = "/kafka:"
)

// A Caller is for whom a node makes a call. The zero value is that node itself.
type Caller struct {
	Principal auth.Principal
	Host      netip.Addr
	ClientID  string `json:",omitempty"`
}

// A Call is a request to a service.
type Call struct {
	Service Service `json:"-"`
	URL     string  `json:"-"` // the path within the service, and the query
	Body    []byte  `json:"-"`
	Method  string
	For     *Caller `json:",omitempty"`
	// Relayed means that the node has chosen this broker, so that it passes the call on to no other. Local asks for its own share.
	Relayed, Local bool `json:",omitempty"`
}

// Message encodes a call.
func (c Call) Message() (*private.Message, error) {
	if strings.Contains(c.URL, "\n") {
		return nil, fmt.Errorf("the URL %.100q has a line break", c.URL)
	}
	head, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	head = fmt.Appendf(nil, "%s%s\n%s\n", c.Service, c.URL, head)
	return &private.Message{APIKey: private.AdminKey, Body: head, Rest: [][]byte{c.Body}}, nil
}

// decode shares the memory of a request's body.
func decode(request []byte) (Call, error) {
	target, rest, hasHead := bytes.Cut(request, []byte("\n"))
	c := Call{Service: serviceOf(target), Method: http.MethodGet}
	c.URL = string(target[len(c.Service):])
	if !hasHead {
		return c, nil
	}
	head, body, complete := bytes.Cut(rest, []byte("\n"))
	if !complete {
		return c, errors.New("it has no body")
	}
	c.Body = body
	err := json.Unmarshal(head, &c)
	return c, err
}

func serviceOf(request []byte) Service {
	for _, s := range []Service{Console, Registry, RegistryLog, KafkaAPI} {
		if bytes.HasPrefix(request, []byte(s)) {
			return s
		}
	}
	return Admin
}

// ServiceOf returns the service to which a request is sent, or Admin if it is no call.
func ServiceOf(req kmsg.Request) Service {
	if m, ok := req.(*private.Message); ok && m.APIKey == private.AdminKey {
		return serviceOf(m.Body)
	}
	return formerServices[req.Key()]
}

// Brokers reaches brokers by their ids.
type Brokers interface {
	Request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error)
}

// ErrOlderRelease means that a broker's release does not have a service.
var ErrOlderRelease = errors.New("it runs an earlier release or Kafka: finish the upgrade first")

// Send makes a call of one node to a broker. keeps I3
func Send(ctx context.Context, brokers Brokers, img *metadata.Image, broker int32, c Call) (body []byte, status int, _ error) {
	encode := c.Message
	if b := img.Broker(broker); b != nil && !b.Has(private.CallsFeature) {
		encode = c.formerMessage
	}
	m, err := encode()
	if err != nil {
		return nil, 0, err
	}
	return private.ReadAdminResponse(brokers.Request(ctx, broker, m))
}

// SendAsClient makes a call of a command, which does not know the broker's release. keeps I3
func SendAsClient(ctx context.Context, broker kmsg.Requestor, c Call) (body []byte, status int, _ error) {
	m, err := c.Message()
	if err != nil {
		return nil, 0, err
	}
	if body, status, err = private.ReadAdminResponse(broker.Request(ctx, m)); err != nil || !refusedTheForm(status, body) {
		return body, status, err
	}
	if m, err = c.formerMessage(); err != nil {
		return nil, 0, err
	}
	return private.ReadAdminResponse(broker.Request(ctx, m))
}
