package testhook

import (
	"context"
	"testing"
)

var (
	// Watch returns the context with which a test starts nodes.
	Watch = func(t testing.TB) context.Context { return t.Context() }
	// Kills is called when a test kills a node.
	Kills = func(testing.TB) {}
	// StopsMajority is called when a test stops so many nodes that the rest has no controller.
	StopsMajority = func(testing.TB) {}
)
