package tiered

import (
	"io"
	"sync/atomic"
)

// Traffic returns the bytes that have gone to the remote store, and come from it. Unlike Stats, it includes unfinished uploads.
// A nil Manager has none.
func (m *Manager) Traffic() (sent, received int64) {
	if m == nil {
		return 0, 0
	}
	return m.sentBytes.Load(), m.fetchedBytes.Load()
}

// counted returns content that adds what is read of it to a total.
func counted(content *io.SectionReader, total *atomic.Int64) *io.SectionReader {
	return io.NewSectionReader(countedReader{content, total}, 0, content.Size())
}

type countedReader struct {
	content io.ReaderAt
	total   *atomic.Int64
}

func (r countedReader) ReadAt(p []byte, offset int64) (int, error) {
	n, err := r.content.ReadAt(p, offset)
	r.total.Add(int64(n))
	return n, err
}
