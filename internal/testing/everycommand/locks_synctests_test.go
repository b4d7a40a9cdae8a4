//go:build synctests

package everycommand

const franzGoLocksWork = true
