package erasedkeys

import "github.com/quire-log/quire/internal/storage"

// A Set implements storage.BatchFilter. That is all that a log knows about erasing.

// BatchFilter returns s for storage.Config.Filter. It is nil for the empty set.
func (s *Set) BatchFilter() storage.BatchFilter {
	if s == nil {
		return nil
	}
	return s
}

// Of returns the requests that a log applies now.
func Of(l *storage.Log) *Set {
	set, _ := l.Config().Filter.(*Set)
	return set
}

// Reaches implements storage.BatchFilter by Covers.
func (s *Set) Reaches(partition int32, epoch Epoch, offset Offset) bool {
	return s.Covers(partition, Position{epoch, offset})
}

// Apply removes the erased records from batches. It implements storage.BatchFilter.
func (s *Set) Apply(partition int32, batches []byte) (_ []byte, changed bool) {
	return s.Filter(partition).Batches(batches)
}

// Files implements storage.BatchFilter. It returns a Filter whose Pace is pace.
func (s *Set) Files(partition int32, pace func(bytes int) error) storage.FileFilter {
	f := s.Filter(partition)
	f.Pace = pace
	return f
}
