package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	panicCaseVariable = "QUIRE_TEST_PANIC"
	plantedBug        = "a planted bug"
)

// A buggyRequest panics when it is decoded.
type buggyRequest struct{ kmsg.ListGroupsRequest }

func (*buggyRequest) UnsafeReadFrom([]byte) error { panic(plantedBug) }

func buggyHandler(context.Context, *wire.Request) wire.Response { panic(plantedBug) }

// panicCases replace the handler of ListGroups.
var panicCases = map[string]struct {
	handle     wire.Handler
	overHTTP   bool // as the console sends its requests
	endsItself bool
}{
	"handler": {handle: buggyHandler, endsItself: true},
	"console": {handle: buggyHandler, overHTTP: true, endsItself: true},
	"deferred response": {endsItself: true, handle: func(context.Context, *wire.Request) wire.Response {
		return wire.Deferred(func(context.Context) wire.Response { panic(plantedBug) })
	}},
	"decoding": {handle: func(_ context.Context, req *wire.Request) wire.Response {
		return wire.Close(req.Decode(&buggyRequest{}))
	}},
	"report": {handle: asReport(wire.API{Handle: buggyHandler}).Handle},
}

// Each case runs a node in a process of its own.
func TestPanicEndsTheProcessUnlessItOnlyRead(t *testing.T) {
	if name := os.Getenv(panicCaseVariable); name != "" {
		provokePanic(t, name)
		return
	}
	for name, c := range panicCases {
		t.Run(name, func(t *testing.T) {
			child := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^TestPanicEndsTheProcessUnlessItOnlyRead$")
			child.Env = append(os.Environ(), panicCaseVariable+"="+name, "GOTRACEBACK=single")
			out, err := child.CombinedOutput()
			exit, failed := errors.AsType[*exec.ExitError](err)
			crashed := failed && exit.ExitCode() == 2
			if crashed != c.endsItself || (!crashed && err != nil) {
				t.Errorf("the process ended with %v:\n%s", err, out)
			}
			if !bytes.Contains(out, []byte(plantedBug)) || !bytes.Contains(out, []byte("panics_test.go")) {
				t.Errorf("the output lacks the panic or its stack:\n%s", out)
			}
		})
	}
}

// provokePanic returns if the node outlives the panic, and still answers.
func provokePanic(t *testing.T, name string) {
	c := panicCases[name]
	o := Options{FS: vfs.NewMem(), Properties: local(), Log: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	o.Hooks.Interceptors = append(o.Hooks.Interceptors, func(_ View, next wire.Handler) wire.Handler {
		return func(ctx context.Context, req *wire.Request) wire.Response {
			if req.Key == kmsg.ListGroups.Int16() {
				return c.handle(ctx, req)
			}
			return next(ctx, req)
		}
	})
	n := startWith(t, o)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	pool := peer.NewPool(&peer.Dialer{Silence: time.Minute})
	defer pool.Close()

	var err error
	if c.overHTTP {
		server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			_, err := wire.LocalClient{Server: n.services.server}.Request(ctx, kmsg.NewPtrListGroupsRequest())
			t.Errorf("the request returned with %v", err)
		}))
		defer server.Close()
		_, err = server.Client().Post(server.URL, "", strings.NewReader(""))
	} else {
		_, err = pool.Request(ctx, n.Addr(), kmsg.NewPtrListGroupsRequest())
	}
	if err == nil {
		t.Error("the request was answered")
	}
	_, err = pool.Request(ctx, n.Addr(), kmsg.NewPtrMetadataRequest())
	must.Succeed(t, err)
}

func TestAPanicInAWriteOfTheRegistryEndsTheProcess(t *testing.T) {
	if os.Getenv(panicCaseVariable) == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.timeout=1m", "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), panicCaseVariable+"=registry", "GOTRACEBACK=single")
		if out, err := child.CombinedOutput(); err == nil || !bytes.Contains(out, []byte("panic: "+plantedBug)) {
			t.Errorf("the process ended with %v:\n%s", err, out)
		}
		return
	}
	disk := vfs.NewMem()
	n := mustStart(t, Options{FS: disk, Properties: local("schema.registry.listener", "127.0.0.1:0")})
	guardtest.Expect(t, guardtest.FailingDisk...)
	disk.FailEvery(os.ErrInvalid, func(op, name string) bool {
		if op == "write" && strings.Contains(name, "_schemas-0") && strings.HasSuffix(name, ".log") {
			panic(plantedBug)
		}
		return false
	})
	resp, err := http.Post(n.SchemaRegistryURL()+"/subjects/s/versions", "application/json", strings.NewReader(`{"schema":"\"int\""}`))
	t.Fatal("the node went on:", resp, err)
}
