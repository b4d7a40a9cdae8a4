package httpserver

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/guard"
)

// FreeBytes is the size up to which a request body or a response needs no claim on the memory budget.
const FreeBytes = 16 << 10

// ReadBody reads a body of at most limit bytes, once the budget has room. The caller releases the claim, also after an error.
func ReadBody(w http.ResponseWriter, r *http.Request, limit int64, budget *memory.Budget, log *slog.Logger) ([]byte, memory.Claim, error) {
	claim, limited := budget.Requests.Claim(), http.MaxBytesReader(w, r.Body, limit)
	first, err := io.ReadAll(io.LimitReader(limited, FreeBytes+1))
	if err != nil || len(first) <= FreeBytes {
		return first, claim, err
	}
	if r.ContentLength >= 0 {
		limit = min(limit, r.ContentLength)
	}
	if err := claim.GrowTo(r.Context(), 3*limit); err != nil { // decoding copies it twice
		guard.NoteMemoryRefusal(r.Context(), log, err)
		return nil, claim, err
	}

	t := &transfer{control: http.NewResponseController(w), body: limited}
	defer t.interruptIfStalled(budget.Requests, t.control.SetReadDeadline, log)()
	body, err := io.ReadAll(io.MultiReader(bytes.NewReader(first), t))
	return body, claim, err
}

// HoldResponse claims the bytes that a response keeps in memory until done is called. The caller sends the response to the returned
// writer, or after an error a refusal instead.
func HoldResponse(w http.ResponseWriter, size int, budget *memory.Budget, log *slog.Logger) (_ http.ResponseWriter, done func(), _ error) {
	t := &transfer{ResponseWriter: w, control: http.NewResponseController(w)}
	if size <= FreeBytes {
		return t, func() {}, nil
	}
	claim := budget.HTTPResponses.Claim()
	if err := claim.TryGrowTo(int64(size)); err != nil {
		guard.NoteMemoryRefusal(context.Background(), log, err)
		w.Header().Set("Retry-After", "1")
		return t, func() {}, err
	}
	stop := t.interruptIfStalled(budget.HTTPResponses, t.control.SetWriteDeadline, log)
	return t, func() {
		stop()
		claim.Release()
	}, nil
}
