package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/client"
)

const (
	probeTimeout   = 4 * time.Second
	answerBytesMax = 4096
)

// probes answers the kubelet and the other pods, also while the node has not started.
type probes struct {
	node    string // its admin listener
	volume  func() (string, error)
	flags   map[string]string     // by the path of each probe that says whether a file exists
	started atomic.Bool           // the node has answered
	waits   atomic.Pointer[error] // why the pod has not been ready yet
}

// hold sets why the pod is not ready, and returns it. With nil, the node alone decides.
func (s *probes) hold(cause error) error {
	s.waits.Store(&cause)
	return cause
}

func (s *probes) serve(l net.Listener, log *slog.Logger) (stop func()) {
	mux := http.NewServeMux()
	handle := func(path string, answer func(context.Context) (string, error)) {
		mux.HandleFunc("GET "+path, func(w http.ResponseWriter, r *http.Request) {
			if text, err := answer(r.Context()); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
			} else {
				fmt.Fprintln(w, text)
			}
		})
	}
	handle("/volume", func(context.Context) (string, error) { return s.volume() })
	for path, file := range s.flags {
		handle(path, func(context.Context) (string, error) {
			_, err := os.Stat(file)
			return strconv.FormatBool(err == nil), nil
		})
	}
	handle("/livez", func(ctx context.Context) (string, error) {
		text, err := get(ctx, s.node, "/livez")
		if err == nil {
			s.started.Store(true)
		} else if !s.started.Load() { // waiting for a cluster, or recovering logs, may take any time
			return "starting", nil
		}
		return text, err
	})
	handle("/readyz", func(ctx context.Context) (string, error) {
		if cause := s.waits.Load(); cause == nil {
			return "", errors.New("the node is starting")
		} else if *cause != nil {
			return "", *cause
		}
		return get(ctx, s.node, "/readyz")
	})
	server := &http.Server{Handler: mux, ReadTimeout: probeTimeout, WriteTimeout: 2 * probeTimeout, MaxHeaderBytes: answerBytesMax}
	server.SetKeepAlivesEnabled(false)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			log.Error("the probes are not served", "error", err)
		}
	}()
	return func() {
		server.Close()
		<-done
	}
}

// get returns the text of a probe that succeeds.
func get(ctx context.Context, address, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	dial, err := client.Properties{}.Dialer()
	if err != nil {
		return "", err
	}
	transport := &http.Transport{DialContext: dial, DisableKeepAlives: true} // ignores HTTP_PROXY
	direct := http.Client{Timeout: probeTimeout, Transport: transport}
	resp, err := direct.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, answerBytesMax))
	text := strings.TrimSpace(string(body))
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(text)
	}
	return text, err
}

// ask returns the answers of pods to a probe. Those that are silent are left out.
func ask(ctx context.Context, s spec, pods []member, path string) map[member]string {
	return askEach(pods, func(m member) (string, error) { return get(ctx, s.address(m, probePort), path) })
}

func askEach(pods []member, question func(member) (string, error)) map[member]string {
	answers := map[member]string{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, m := range pods {
		asking.Go(func() {
			if text, err := question(m); err == nil {
				mu.Lock()
				defer mu.Unlock()
				answers[m] = text
			}
		})
	}
	asking.Wait()
	return answers
}
