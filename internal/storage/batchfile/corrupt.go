package batchfile

import "fmt"

// A CorruptError is a batch of a file with a wrong checksum or length.
type CorruptError struct {
	Pos int64
	Err error
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("the batch at position %d is corrupt: %v", e.Pos, e.Err)
}
