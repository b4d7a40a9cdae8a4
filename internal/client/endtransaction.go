package client

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// EndTransaction commits or aborts the client's transaction, and waits at most for timeout.
// franz-go alone repeats the request for as long as no coordinator answers.
func EndTransaction(ctx context.Context, client *kgo.Client, end kgo.TransactionEndTry, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := client.EndTransaction(limited, end)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return NewError(kerr.RequestTimedOut, "No coordinator confirmed the transaction's end within %d ms.", timeout.Milliseconds())
	}
	return err
}
