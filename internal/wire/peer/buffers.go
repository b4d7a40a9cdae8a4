package peer

import (
	"context"
	"io"
)

// ownBufferMax is the largest response that ReadLargeResponsesInto leaves in the connection's own buffer.
const ownBufferMax = 32 << 10

// ReadLargeResponsesInto makes the connection ask take for the buffer of each large response. It keeps no reference to that buffer.
func (c *Conn) ReadLargeResponsesInto(take func(ctx context.Context, size int) ([]byte, error)) {
	c.takeBuffer = take
}

func (c *Conn) readIntoTaken(ctx context.Context, size int) ([]byte, error) {
	frame, err := c.takeBuffer(ctx, size)
	if err == nil {
		_, err = io.ReadFull(c.reader, frame)
	}
	return frame, err
}
