// Package objectstore keeps objects in an S3 bucket or a directory.
//
//	I1  Put succeeds only when the store holds exactly the given bytes, durably
//	I2  every call ends with its context, or when the store makes no progress for a while
//	I3  deleting an object that does not exist succeeds, and removes whatever a failed Put left
//	I4  no error or URL shows a credential
//	I5  a credential source that is configured and fails is an error; the next source is not tried
//	I6  a listing has every object that existed from its start to its end, and perhaps parts that a failed Put left
package objectstore
