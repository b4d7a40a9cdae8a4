package metadata

// ErasePrefix begins the cluster's default broker configs that hold the erase requests. Package erasure has their format.
const ErasePrefix = "erase.state."

// A client changes those by IncrementalAlterConfigs on the topic, with configs that are never stored for it. The controllers of
// Kafka and of older releases refuse them.
const (
	EraseConfigPrefix = "quire.erase."        // takes the place of ErasePrefix
	ForgetErasePrefix = "quire.forget.erase." // and a request's id, with any value, removes the request
)
