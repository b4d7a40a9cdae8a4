// Package container derives a node's configuration from the environment and mounts of a container, by the rules of the
// apache/kafka image.
//
//	I1. For input that starts that image, Config.Properties holds the properties that it would write,
//	    once the marks of a Windows env file are removed.
//	I2. No warning or error quotes the value of a property.
//	I3. A container without log.dirs keeps the directory that holds its data. Only a new one is put on a volume.
//	I4. A variable or file that would protect data or access in another image acts, or stops the start.
package container
