package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// debugPrefix begins the routes that show the inside of a process. They are only for administrators.
	debugPrefix = "/debug/"
	// A CPU profile must end within writeTimeout.
	profileSeconds, profileSecondsMax = 10, 20
)

// A NodeInfo is the answer of /debug/node.
type NodeInfo struct {
	Node        int32  `json:"node"`
	Release     string `json:"release"`
	Build       string `json:"build"`
	CPUs        int    `json:"cpus"`
	MemoryLimit int64  `json:"memoryLimit"`
	// Settings are those that differ from their defaults. A secret one is null.
	Settings map[string]*string `json:"settings"`
	// Nodes are all registered brokers and controllers.
	Nodes []int32 `json:"nodes"`
}

var (
	urlUser  = lazy.Regexp(`://[^\s"]*@`)
	urlQuery = lazy.Regexp(`(://[^\s"?]*)\?(?:[^\s"\\]|\\u)*`)
)

// WithoutURLSecrets removes the users, passwords and queries of the URLs in a text, which may be JSON.
func WithoutURLSecrets(text string) string {
	return urlQuery().ReplaceAllString(urlUser().ReplaceAllString(text, "://"), "$1")
}

func (a *Server) showNodeInfo(w http.ResponseWriter, _ *http.Request) {
	img := a.node.Image()
	info := NodeInfo{Node: a.node.ID, Release: release(), CPUs: runtime.GOMAXPROCS(0), MemoryLimit: a.node.Memory.Limit()}
	if build, ok := debug.ReadBuildInfo(); ok {
		mayHaveSecrets := func(s debug.BuildSetting) bool { return s.Key == "-ldflags" }
		build.Settings = slices.DeleteFunc(build.Settings, mayHaveSecrets)
		info.Build = build.String()
	}
	info.Settings = map[string]*string{}
	for _, e := range config.Conceal(config.DescribeBroker(a.node.Config(img))) {
		switch {
		case e.Source == config.Default:
		case e.Sensitive || e.Null:
			info.Settings[e.Key] = nil
		default:
			info.Settings[e.Key] = new(WithoutURLSecrets(e.Text))
		}
	}
	for b := range img.Brokers() {
		info.Nodes = append(info.Nodes, b.ID)
	}
	for c := range img.Controllers() {
		if img.Broker(c.ID) == nil {
			info.Nodes = append(info.Nodes, c.ID)
		}
	}
	writeJSON(w, info)
}

// showProfile serves a profile of the runtime. Unlike net/http/pprof, it never shows the arguments of calls or the command line.
func showProfile(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("gc") == "1" {
			runtime.GC()
		}
		if err := pprof.Lookup(name).WriteTo(w, int(oneIf(r.FormValue("debug") == "1"))); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	}
}

func showCPUProfile(w http.ResponseWriter, r *http.Request) {
	seconds, err := strconv.Atoi(cmp.Or(r.FormValue("seconds"), strconv.Itoa(profileSeconds)))
	if err != nil || seconds < 1 || seconds > profileSecondsMax {
		http.Error(w, fmt.Sprint("seconds must be from 1 to ", profileSecondsMax), http.StatusBadRequest)
		return
	}
	if err := pprof.StartCPUProfile(w); err != nil { // another one is running
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer pprof.StopCPUProfile()
	timing.Sleep(r.Context(), time.Duration(seconds)*time.Second)
}

// onNamedNode passes a request on to the node that its parameter node names, which may be a controller that clients cannot reach.
func (a *Server) onNamedNode(handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		id, err := strconv.ParseInt(query.Get("node"), 10, 32)
		switch {
		case !query.Has("node") || (err == nil && int32(id) == a.node.ID):
			handle(w, r)
		case err != nil || isLocal(r): // keeps I4
			http.Error(w, fmt.Sprintf("this is node %d, not node %.20q", a.node.ID, query.Get("node")), http.StatusBadRequest)
		default:
			query.Set("local", "true")
			if err := a.relay(r.Context(), w, int32(id), private.AdminRequest(r.URL.Path, query)); err != nil {
				http.Error(w, fmt.Sprintf("node %d does not answer: %s", id, peer.Explain(err)), http.StatusBadGateway)
			}
		}
	}
}

func (a *Server) relay(ctx context.Context, w http.ResponseWriter, id int32, req kmsg.Request) error {
	ctx, cancel := context.WithTimeout(ctx, profileSecondsMax*time.Second+peerTimeout)
	defer cancel()
	send := a.node.Controllers
	if a.node.Image().Broker(id) != nil && a.node.Brokers != nil {
		send = a.peers.requestUnlessSilent
	}
	body, status, err := private.ReadAdminResponse(send(ctx, id, req))
	if err == nil {
		w.WriteHeader(status)
		_, err = w.Write(body)
	}
	return err
}
