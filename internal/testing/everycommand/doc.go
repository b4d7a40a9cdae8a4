// Package everycommand tests that no command hangs. It runs each command of the tree, on a simulated clock, against three nodes of
// which the first bootstrap server is frozen or has a hung disk.
package everycommand
