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

// HoldResponse calls build, which returns the bytes that its response keeps in memory, and claims those until done is called.
// If there is no room, the response to a GET is dropped, and is built again when there is. Another method cannot be repeated, so it
// fails, but only if unread responses endanger the process. The caller sends the response to out, or after an error a refusal.
func HoldResponse[T any](
	w http.ResponseWriter, r *http.Request, budget *memory.Budget, log *slog.Logger, build func() (response T, bytes int),
) (_ T, out http.ResponseWriter, done func(), _ error) {
	t := &transfer{ResponseWriter: w, control: http.NewResponseController(w)}
	response, size := build()
	if size <= FreeBytes {
		return response, t, func() {}, nil
	}
	pool := budget.HTTPResponses
	claim := pool.Claim()
	var err error
	if r.Method != http.MethodGet && pool.Overdrawn() {
		err = memory.ErrBusy
	} else if r.Method == http.MethodGet && !claim.GrowAtOnce(int64(size)) {
		response, size, err = buildInTurn(r.Context(), &claim, min(int64(size), budget.ClaimMax()), build)
	}
	if err != nil {
		guard.NoteMemoryRefusal(r.Context(), log, err)
		w.Header().Set("Retry-After", "1")
		return response, t, func() {}, err
	}
	claim.Set(int64(size))
	stop := t.interruptIfStalled(pool, t.control.SetWriteDeadline, log)
	return response, t, func() {
		stop()
		claim.Release()
	}, nil
}

// buildInTurn calls build once the claim has the expected size of its response.
func buildInTurn[T any](ctx context.Context, claim *memory.Claim, expected int64, build func() (T, int)) (response T, size int, _ error) {
	if err := claim.GrowTo(ctx, expected); err != nil {
		return response, 0, err
	}
	defer func() { claim.Set(int64(size)) }() // a panic leaves nothing claimed
	response, size = build()
	return response, size, nil
}
