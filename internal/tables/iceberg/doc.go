// Package iceberg keeps the metadata of an Apache Iceberg table of format version 2, without partitions, delete files or a catalog.
//
// A table is a directory of a store. Version N is the object metadata/vN.metadata.json, and a commit creates the next one unless that
// exists. metadata/version-hint.text tells readers the newest. The name of every other object has the version that it was written for.
//
//	I1  a commit is one conditional write, which follows the writes of all that it refers to
//	I2  only the commit of version N can make the table use an object that was written for N, and no later one uses it again once it is
//	    out of use. So an object that a version does not use, and that was not written for a later one, can be deleted at any time
//	I3  versions are deleted in ascending order, and never the newest. A writer that was suspended can create a deleted version again,
//	    so a version counts only if a listing shows it as the newest, beside its parent
//	I4  an object stays for Grace after the last snapshot that uses it was replaced, unless a change forgets the history
//	I5  only objects with this package's names are deleted
//
// The package runs no goroutines, and a Table belongs to one.
package iceberg
