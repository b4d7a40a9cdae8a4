package clitest

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

func init() {
	if err := errors.Join(os.Setenv("QUIRE_PROFILE_DIR", os.DevNull), os.Unsetenv("QUIRE_PROFILE"), os.Unsetenv("QUIRE_BOOTSTRAP_SERVER")); err != nil {
		panic(err)
	}
}

// FakeAdminHTTP serves canned answers by path and query, and 404 for all else.
func FakeAdminHTTP(t *testing.T, answers map[string]string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, ok := answers[r.URL.Path+"?"+r.URL.RawQuery]
		if !ok {
			http.Error(w, "there is no topic "+r.FormValue("topic"), http.StatusNotFound)
			return
		}
		fmt.Fprint(w, body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// Func makes one of Quire's own commands callable with a command line. parents are the names between "quire" and its own.
func Func(declare func(command.Env) *cobra.Command, parents ...string) command.Func {
	return func(env command.Env, args []string) int {
		root := &cobra.Command{Use: "quire"}
		parent := root
		for _, name := range parents {
			child := &cobra.Command{Use: name}
			parent.AddCommand(child)
			parent = child
		}
		c := declare(env)
		parent.AddCommand(c)
		return command.Execute(root, env, slices.Concat(parents, []string{c.Name()}, args))
	}
}

// Run runs a tool with nothing around it.
func Run(tool command.Func, stdin string, args ...string) (code int, stdout, stderr string) {
	var out, complaint bytes.Buffer
	code = tool(command.Env{Stdin: strings.NewReader(stdin), Stdout: &out, Stderr: &complaint}, args)
	return code, out.String(), complaint.String()
}

// File writes a file into a new temporary directory, and returns its path.
func File(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	must.Succeed(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Batch makes a batch of n records, whose keys and values have 5 bytes together.
func Batch(t *testing.T, base record.Offset, n int, codec record.Codec, producer int64, attributes int16) record.Entry {
	t.Helper()
	b := record.NewBuilder()
	b.BaseOffset, b.Codec, b.ProducerID, b.Attributes = base, codec, producer, attributes
	for range n {
		b.Add(record.Record{Key: []byte("k"), Value: []byte("1234")})
	}
	batch, err := b.Batch(nil)
	if err != nil {
		t.Fatal(err)
	}
	return record.Entry(batch)
}

// A LockedBuffer is written by a tool while a test reads it.
type LockedBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *LockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *LockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
