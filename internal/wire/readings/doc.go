// Package readings keeps how each consumer's connection reads each partition of a broker: where it began, when it last fetched,
// and whether it keeps going back to one offset. Committed offsets do not tell a consumer that is stuck from one that commits seldom.
//
//	I1  a table has at most its capacity of readings of open connections, and as many of closed ones
//	I2  a table that has had no room for a reading says so until that connection ends, so no answer passes for complete
//	I3  a fetch of known partitions allocates nothing, and takes no lock but that of its connection
//	I4  the table keeps no memory of a request
//
// Table.mu is taken before Conn.mu. A connection's context ends its readings, and nothing else runs in the background.
// Groups are not known here, since a fetch does not name its group.
package readings
