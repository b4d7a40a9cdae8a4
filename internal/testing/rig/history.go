package rig

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// A Record is a record of a steady writer. Its key is its number, which counts the records of its partition.
type Record struct {
	Partition int32
	Number    int
}

// A History has the outcomes of one client's writes or reads. It is safe for concurrent use.
type History struct {
	mu       sync.Mutex
	times    [][]time.Time // of the successes, by partition
	records  map[Record]bool
	failures []string
}

// NewHistory returns an empty history.
func NewHistory(partitions int) *History {
	return &History{times: make([][]time.Time, partitions), records: map[Record]bool{}}
}

// Succeed notes that a record was acknowledged or read.
func (h *History) Succeed(record Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.times[record.Partition] = append(h.times[record.Partition], time.Now())
	h.records[record] = true
}

// Fail notes an error that reached the application.
func (h *History) Fail(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = append(h.failures, reason)
}

// Failures returns the errors so far.
func (h *History) Failures() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.failures)
}

// Records returns the records that have succeeded so far.
func (h *History) Records() map[Record]bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return maps.Clone(h.records)
}

// SucceededSince reports whether each partition has had a success since a time.
func (h *History) SucceededSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, times := range h.times {
		if !slices.ContainsFunc(times, since.Before) {
			return false
		}
	}
	return true
}

// LongestGap returns the longest part of a period in which some partition had no success, and whether that lasted to its end.
func (h *History) LongestGap(began, ended time.Time) (gap time.Duration, toTheEnd bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var unfinished time.Duration
	for _, times := range h.times {
		previous := began
		for _, at := range times {
			if at.After(began) && !at.After(ended) {
				gap = max(gap, at.Sub(previous))
				previous = at
			}
		}
		unfinished = max(unfinished, ended.Sub(previous))
	}
	return max(gap, unfinished), unfinished > gap
}
