// Package container derives a node's configuration from the environment and mounts of a container, by the rules of the
// apache/kafka image.
//
//	I1. For input that starts that image, Config.Properties holds the properties that it would write,
//	    once the marks of a Windows env file are removed.
//	I2. No warning or error quotes the value of a property.
package container
