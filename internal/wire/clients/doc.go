// Package clients keeps a broker's table of who sends it requests, and how much. A client is what a quota can tell apart, plus
// its host and library. So all its connections share one row, which outlives them.
//
//	I1  the table has at most its capacity of rows, and topicsPerRow times as many topics. Names are cut at nameBytesMax
//	I2  a full table drops its quietest rows, so a client that causes load is always in it
//	I3  a request of a known client allocates nothing, reads no clock, and takes no lock but that of its row
//	I4  the table keeps no memory of a request
//	I5  nothing runs in the background: rows expire when the table is read, or gets a new row
//
// Table.mu is taken before Client.mu. ACLs and other nodes are not known here, but Merge joins the rows of several.
package clients
