package metadata

// A client changes the erase requests under ErasePrefix by IncrementalAlterConfigs on the topic, with configs that are never
// stored for it. The controllers of Kafka and of older releases refuse them.
const (
	EraseConfigPrefix = "quire.erase."        // takes the place of ErasePrefix
	ForgetErasePrefix = "quire.forget.erase." // and a request's id, with any value, removes the request
)
