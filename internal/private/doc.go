// Package private declares what Quire adds to Kafka's protocol: API keys, tagged fields and features. It also has the messages of
// admin queries and of backups. The keys of controller listeners need ClusterAction on the cluster.
//
//	I1  no other package declares an API key, a tag or a feature that Kafka lacks
//	I2  a number or a name keeps its meaning, and a message its encoding, so that a cluster upgrades node by node
//	I3  ApiVersions lists none of the keys, and each has only version 0
//	I4  a feature appears only in the registrations of nodes, and is never finalized
//
// Connections, permissions and handlers are not known here. Package route says who may ask for what.
package private
