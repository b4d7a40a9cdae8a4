// Package tables keeps an Apache Iceberg table for each of some topics, in a directory or a bucket. It is a client, so the cluster
// may run Apache Kafka.
//
// A Writer gives each table a pass every 30 seconds, and at once while it is behind. A pass applies new erase requests, removes old
// rows, reads the topic from the table's offsets into a file, commits that, and merges small files. Nothing waits in memory between
// two passes: the topic is the buffer. Package columns makes the rows, datafile the files, and iceberg the commits.
//
//	I1  a commit adds exactly the committed records between the offsets of its parent and its own. The offsets are in the same object
//	    as the snapshot, and the group's offsets are only a copy for others to read
//	I2  after any failure the table is loaded again, so it does not matter whether a commit has succeeded, or whose has
//	I3  the rows of a partition are in the order of their offsets, within a file and by the files' Order
//	I4  a table goes on only with the log that it has read so far: it stops at a gap, a truncation, another topic id or another cluster
//	I5  a row leaves only by an erase request of the table's cluster, or with a whole file whose last row has been there for Keep,
//	    or that is damaged and that the user has given up
//	I6  a request counts as applied only when no object of the table has a row that it covers, and no later pass adds one
//	I7  a record becomes a row with an error only for what is wrong with it. While the registry fails, its table waits
//	I8  no file has a byte of a field that the table drops, and no row is written before each such field has occurred
//
// Run has one goroutine for each table, of which passesMax work at a time.
package tables
