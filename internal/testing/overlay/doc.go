// Package overlay runs the random tests with some source files replaced: without one rule of the product, or with a wall clock
// that the simulation can step. See docs/contributors/testing.md.
package overlay
