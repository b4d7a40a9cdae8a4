//go:build !unix

package liveness

import "github.com/quire-log/quire/internal/cluster/fitness"

// ProcessWork measures nothing here, where nodes run only in memory.
func ProcessWork() (fitness.Work, error) { return fitness.Work{}, nil }
