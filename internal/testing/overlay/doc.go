// Package overlay runs the random tests without one rule of the product at a time. See docs/contributors/testing.md.
package overlay
