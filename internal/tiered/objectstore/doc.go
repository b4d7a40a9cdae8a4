// Package objectstore stores objects in an S3 bucket or a directory, for tiered storage, backups and tables.
//
//	I1  Put succeeds only when the store holds exactly the given bytes, durably
//	I2  every call ends with its context, or when the store makes no progress for a while
//	I3  deleting an object that does not exist succeeds, and removes whatever a failed Put left
//	I4  no error or URL shows a credential
//	I5  a credential source that is configured and fails is an error; the next source is not tried
//	I6  a listing has every object that existed during the whole call. It may also have partial objects that a failed Put left
//	I7  a reader sees all that Create or Replace writes, or none of it. Of the calls that create one key, at most one succeeds
//
// Each call to a directory runs on its own goroutine, of which there are at most 64, and so does each lookup of credentials.
// Such a goroutine can outlive its call, because file I/O cannot be interrupted. A Put to S3 may run one to compute an MD5.
package objectstore
