// Package everycommand tests that no command hangs. It runs each command of the tree, on a simulated clock, against three nodes of
// which the first bootstrap server is frozen or has a hung disk.
//
// Each command must end within its timeout, or 3 s later if it fails. One of Quire's own must also either succeed, or name the faulty node
// and blame no other. The test needs -tags invariants,synctests, which make test sets.
package everycommand
