// Package profiles implements quire profile. Package client reads the profiles. Besides those of package command, it keeps
// these invariants:
//
//	I1  only its owner can read a profile, from its first byte on, and it is replaced atomically
//	I2  a profile works from any directory
//	I3  a value is shown only if its key is known to hold no secret
package profiles
