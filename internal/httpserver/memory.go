package httpserver

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
)

// FreeBytes is the size up to which a request body or a response needs no claim on the memory budget.
const FreeBytes = 16 << 10

// bodyPatience bounds the wait for the memory of a body. It leaves time to read the body before readTimeout.
const bodyPatience = 10 * time.Second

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
	waiting, cancel := context.WithTimeout(r.Context(), bodyPatience)
	defer cancel()
	if err := claim.GrowTo(waiting, 3*limit); err != nil { // decoding copies it twice
		guard.NoteMemoryRefusal(r.Context(), log, err)
		return nil, claim, err
	}

	defer interruptIfScarce(budget.Requests, http.NewResponseController(w).SetReadDeadline, log)()
	body, err := io.ReadAll(io.MultiReader(bytes.NewReader(first), limited))
	return body, claim, err
}

// HoldResponse claims the bytes that a response keeps in memory until done is called. After an error, the caller sends a refusal instead.
func HoldResponse(w http.ResponseWriter, size int, budget *memory.Budget, log *slog.Logger) (done func(), _ error) {
	if size <= FreeBytes {
		return func() {}, nil
	}
	claim := budget.HTTPResponses.Claim()
	if err := claim.TryGrowTo(int64(size)); err != nil {
		guard.NoteMemoryRefusal(context.Background(), log, err)
		w.Header().Set("Retry-After", "1")
		return func() {}, err
	}
	stop := interruptIfScarce(budget.HTTPResponses, http.NewResponseController(w).SetWriteDeadline, log)
	return func() {
		stop()
		claim.Release()
	}, nil
}

// interruptIfScarce ends a transfer that takes longer than memory.Patience while others lack its pool.
func interruptIfScarce(pool *memory.Pool, setDeadline func(time.Time) error, log *slog.Logger) (stop func()) {
	transfer, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for pause := memory.Patience; timing.Sleep(transfer, pause); pause = time.Second {
			if pool.Scarce() && setDeadline(time.Now()) == nil {
				guard.SlowClient.WarnSometimes(log, "interrupted a slow HTTP client while others lacked memory")
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}
