//go:build !recordpings

package liveness

import "github.com/quire-log/quire/internal/cluster/fitness"

// record does nothing without the build tag recordpings.
func record(int32, []fitness.Broker) {}
