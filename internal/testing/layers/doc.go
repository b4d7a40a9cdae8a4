// Package layers tests that each subsystem imports only from those below it, as ARCHITECTURE.md draws them,
// and that the code has no type errors on Windows and macOS.
package layers
