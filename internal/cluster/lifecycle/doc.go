// Package lifecycle manages a broker's registration with the active controller: it registers the broker, sends its heartbeats, has it
// unfenced, and asks for its controlled shutdown. A Broker runs one goroutine for heartbeats, and one that tells its liveness.Pinger
// which voters to ping.
//
//	I1  a broker asks to be unfenced only after Unfence, and only while it can follow the metadata log
//	I2  a heartbeat reports the offset of the published image, and one follows each new image at once
//	I3  a process registers with one incarnation id; when another process takes its node id, it fails
package lifecycle
