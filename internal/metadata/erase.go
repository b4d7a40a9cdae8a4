package metadata

// A client changes the erase requests under ErasePrefix by IncrementalAlterConfigs on the topic, with configs that are never
// stored for it. Kafka's controller refuses them.
const (
	EraseConfigPrefix = "quire.erase."        // takes the place of ErasePrefix
	ForgetErasePrefix = "quire.forget.erase." // and a request's id, with any value, removes the request
	CopiedErasePrefix = "quire.copied.erase." // like EraseConfigPrefix, for the request of another cluster
)
