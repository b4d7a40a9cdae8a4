package schemaregistry

import (
	"cmp"
	"crypto/tls"
	"errors"
	"io"
	"mime"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/serde/schema"
)

const (
	mediaType = "application/vnd.schemaregistry.v1+json"
	clientID  = "quire-schema-registry"
	// connectionsMax is high because every application keeps a connection open. An idle one is closed after 15 seconds.
	connectionsMax = 2048
	// bodyBytesMax has room for a schema of schema.TextBytesMax in which every character is escaped.
	bodyBytesMax = 2*schema.TextBytesMax + 1<<20
)

// mediaTypes are those of a request body. A browser's form can send none of them.
var mediaTypes = []string{"", mediaType, "application/vnd.schemaregistry+json", "application/json", "application/octet-stream"}

// ListenerOptions say who may use the registry's listener.
type ListenerOptions struct {
	// Listeners is called for each request, because brokers join and ssl.client.auth can change.
	Listeners func() []httpserver.Listener
	Exposure  httpserver.Exposure
	TLS       *tls.Config // nil: plain HTTP
}

type handler struct {
	registry *Registry
	options  ListenerOptions
	logins   *httpserver.Logins
}

func newHandler(r *Registry, o ListenerOptions) *handler {
	return &handler{r, o, httpserver.NewLogins(config.SchemaRegistryListener, r.options.Audit)}
}

// Listen serves the API on l until the server is closed.
func (r *Registry) Listen(l net.Listener, o ListenerOptions) *httpserver.Server {
	if err := o.Exposure.Closed(o.Listeners()); err != nil {
		r.options.Log.Warn(err.Error())
	}
	h := newHandler(r, o)
	return httpserver.Start(l, httpserver.Options{Handler: h, ConnectionsMax: connectionsMax, TLS: o.TLS, Log: r.options.Log})
}

func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response, w, done, err := httpserver.HoldResponse(w, r, h.registry.options.Memory, h.registry.options.Log, func() (Response, int) {
		response := h.answer(w, r)
		return response, response.heldBytes()
	})
	defer done()
	if err != nil && r.Method != http.MethodDelete { // a deletion must not be repeated
		response = failure(err)
	}
	h.registry.counts.request(response)

	header := w.Header()
	header.Set("Content-Type", responseType(r.Header.Get("Accept")))
	if response.list == nil {
		header.Set("Content-Length", strconv.Itoa(len(response.Body)))
	}
	header.Set("X-Content-Type-Options", "nosniff")
	if response.Status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Basic realm="Quire schema registry", charset="UTF-8"`)
	}
	w.WriteHeader(response.Status)
	if err := response.writeTo(w); err != nil {
		h.registry.options.Log.Debug("a client of the schema registry did not take its response", "error", err)
	}
}

func (r Response) writeTo(w io.Writer) (err error) {
	if r.list != nil {
		return r.list.writeTo(w)
	}
	if len(r.Body) > 0 {
		_, err = w.Write(r.Body)
	}
	return err
}

func responseType(accepted string) string {
	if accepted != "" && !strings.Contains(accepted, mediaType) {
		for _, media := range mediaTypes[2:4] {
			if strings.Contains(accepted, media) {
				return media
			}
		}
	}
	return mediaType
}

func (h *handler) answer(w http.ResponseWriter, r *http.Request) Response {
	session, err := h.session(r)
	if err != nil {
		return failure(err)
	}
	request := Request{Method: r.Method, URL: r.URL.RequestURI()}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return h.serveWithBody(w, r, session, request)
	}
	return h.registry.serve(r.Context(), session, request, false)
}

// session returns the caller of a request. It is ANONYMOUS only if no Kafka listener needs a login.
func (h *handler) session(r *http.Request) (acl.Session, error) {
	s := acl.Session{
		Authorizer: h.registry.options.Authorizer, Principal: auth.Anonymous, Host: httpserver.RemoteAddress(r), ClientID: clientID,
	}
	listeners := h.options.Listeners()
	if err := h.options.Exposure.Closed(listeners); err != nil {
		return s, errorf(codeForbidden, "%v", err)
	}
	if r.Header.Get("Origin") != "" { // otherwise any web page could change a registry on its visitor's machine
		return s, errorf(codeForbidden, "The schema registry refuses the requests of web pages, which have an Origin header")
	}
	if !httpserver.NeedsLogin(listeners) {
		return s, nil
	}
	user, err := h.logins.Identify(r, listeners)
	if err != nil {
		return s, errorf(http.StatusUnauthorized, "%v", err)
	}
	if user.Name == "" {
		return s, errorf(http.StatusUnauthorized, "Send %s", httpserver.Ways(listeners))
	}
	s.Principal = user
	return s, nil
}

// serveWithBody reads the body of a request, and serves it. A large body waits for its turn before it is read to its end.
func (h *handler) serveWithBody(w http.ResponseWriter, r *http.Request, session acl.Session, request Request) Response {
	body, claim, err := httpserver.ReadBody(w, r, bodyBytesMax, h.registry.options.Memory, h.registry.options.Log)
	defer claim.Release()
	if errors.Is(err, memory.ErrBusy) || errors.Is(err, memory.ErrTooLarge) {
		return failure(err)
	}
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return failure(errorf(codeTooLarge, "The schema is too large: the request exceeds %d bytes", bodyBytesMax))
	} else if err != nil {
		return failure(errorf(http.StatusBadRequest, "The request body cannot be read: %v", err))
	}
	if err := checkMediaType(r.Header.Get("Content-Type")); err != nil && len(body) > 0 {
		return failure(err)
	}
	request.Body = body
	return h.registry.Serve(r.Context(), session, request)
}

func checkMediaType(given string) error {
	media, _, err := mime.ParseMediaType(given)
	if err != nil {
		media = cmp.Or(media, given)
	}
	if !slices.Contains(mediaTypes, media) {
		return errorf(http.StatusUnsupportedMediaType, "The Content-Type is %.100q: send application/json", given)
	}
	return nil
}
