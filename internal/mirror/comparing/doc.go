// Package comparing finds out where a copy differs from its source. It changes neither cluster.
//
// Verify compares everything for an operator. A running mirror uses a Probe of the last batch to see that the source still has the log
// that was copied, and ComparePartition after a gap. A switch uses a Fork, which is the offset at which two logs part.
//
// The numbers of the invariants are those of package mirror. This package supplies the evidence for I2, I3 and I12.
package comparing
