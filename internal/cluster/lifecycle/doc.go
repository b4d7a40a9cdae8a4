// Package lifecycle is a broker's standing with the active controller: registration, heartbeats,
// unfencing and controlled shutdown.
//
//	I1  a broker asks to be unfenced only after Unfence, and only while it can follow the metadata log
//	I2  a heartbeat reports the offset of the published image, and one follows each new image at once
//	I3  a process registers with one incarnation id; when another process takes its node id, it fails
package lifecycle
