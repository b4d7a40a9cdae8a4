// Package wire serves the Kafka protocol on connections: listeners, frames, headers, limits, and responses that send file regions
// with sendfile.
//
//	I1  a connection's requests are handled one at a time and answered in order. Only Pipelined requests start before the
//	    earlier responses are ready
//	I2  a frame's buffer is at most four times the bytes received so far (or 16 KiB), or the size of the connection's largest
//	    complete frame (up to preallocateBytesMax), whatever length the client announces
//	I3  a panic in a TLS handshake, a SASL exchange or Request.Decode closes only its connection; one in a handler ends the process
//	I4  a connection that waits for its next request holds no buffers
//	I5  buffered responses are sent before their connection waits for anything
//	I6  Shutdown returns after all goroutines of connections have ended
//	I7  on a SASL listener, only ApiVersions, SaslHandshake and SaslAuthenticate are handled before authentication, and those
//	    frames are limited to Login.TokenBytesMax
//	I8  a connection that always has another request is served in turns with the other connections that have one. Under a
//	    backlog, none starts a second turn before the others have started theirs
//	I9  a client's large frames, decoded requests and responses draw on the memory budget. Those of other nodes never wait for it
//	I10 a connection is closed if its client makes no progress while it holds memory that others lack
//	I11 what a socket holds of a large response is counted, and is small once the pool for it is full
//	I12 a request with a string of more than StringBytesMax bytes is refused, and no response has one
//	I13 a connection whose login was withdrawn before a call of CloseWithdrawn starts no request after that call, and sends nothing
//	    but the response to a request that can have withdrawn it
//
// One goroutine serves a connection: it reads a frame, handles it and writes the response. A second one runs only while Deferred
// responses are pending. The sweeper periodically closes idle and stalled connections, and cancels handlers whose client is gone.
//
// Topics, logs and configs are not known here.
//
// Go's runtime checks the network only when no goroutine is runnable, or every 10 ms, so runtime.Gosched would not keep I8. Instead, the
// first connection of a round (rounds.go) waits on a pipe that is already readable, which makes the runtime check the network.
package wire
