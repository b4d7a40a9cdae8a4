// Package layers tests that each subsystem imports only from those below it, as ARCHITECTURE.md draws them.
package layers
