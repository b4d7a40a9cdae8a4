package private

// API keys of controller listeners.
const (
	// RaftKey carries a raft message from one voter to another. It has no response. Package quorum has the format.
	RaftKey int16 = 30000
	// PingKey carries a broker's liveness signal to a voter. Package liveness has the format.
	PingKey int16 = 30001
	// LoadKey carries a broker's load to the balancer, as JSON. The response lists the moves between its log directories.
	LoadKey int16 = 30002
	// ElectionKey carries a broker's description of its logs, or a query of the open elections, as JSON. Package logelection has the
	// messages.
	ElectionKey int16 = 30003
	// LimitsKey carries a LimitsRequest, and its response a LimitsResponse.
	LimitsKey int16 = 30004
)

// API keys of broker listeners.
const (
	// AdminKey carries every HTTP-like request: those of the admin routes, the console and the schema registry. Package calls has the
	// format. A controller listener serves it too, but only for the node's own report and `/debug/`.
	AdminKey int16 = 30100
	// BackupKey serves backups, restores and mirrors. The request is a four-byte length, JSON of that length, and the batches of its
	// writes. The response is JSON.
	BackupKey int16 = 30120
	// EraseKey serves the counts, scans and reports of an erasure, and removes stray directories. Request and response are JSON.
	EraseKey int16 = 30121
	// LinkKey shows another broker that it reaches this one. Request and response are empty.
	LinkKey int16 = 30140
)

// API keys by which 0.8.0 sends some of the requests of AdminKey. Only package calls uses them.
const (
	ConsoleKey        int16 = 30110
	SchemaRegistryKey int16 = 30130
	SchemaLeaderKey   int16 = 30131
)

// HTTPClientID is the client id of the requests that a broker makes for the callers of its http.listener.
const HTTPClientID = "quire-http"

// Tagged fields of Kafka's requests and records. Clients need not send them, and Kafka ignores them. A number is unique only within
// its request or record.
const (
	// MarkerTag is on a marker of WriteTxnMarkers: the decision time in ms as an int64, then an int8 that is 1 if the marker may
	// have been sent before.
	MarkerTag = 10000
	// EpochsTag is on ListTransactions and DescribeTransactions: pairs of a partition and a leader epoch, each an int32, that the
	// response must cover. A response that does repeats the tag.
	EpochsTag = 10000
	// ForceTag is on an unclean ElectLeaders request, and is empty. It asks for a forced election.
	ForceTag = 10000
	// HandoverTag is on ListOffsets from a controller to a leader, and is empty. It says that other replicas are about to lead the
	// partitions, and asks for the offsets that they must reach. A leader that ignores it answers with its log end offsets.
	HandoverTag = 10000
	// LastISRTag is on the metadata records PartitionRecord and PartitionChangeRecord: what the controller remembers for the
	// partition's next election. Package metadata has the format.
	LastISRTag = 10000
	// LimitsTag is on the same records: the partition's LogLimits. Package metadata has the format.
	LimitsTag = 10010
	// UnfitTag is on the metadata records RegisterBrokerRecord and BrokerRegistrationChangeRecord: the controller's verdict on the broker.
	// Package metadata has the format.
	UnfitTag = 10000
	// ScramKeysTag is on an upsertion of AlterUserScramCredentials that has no salted password: the stored key, then the server key.
	// Those are all that a cluster, and so its backup, has of a password.
	ScramKeysTag = 30120
	// AllGroupsTag is on ListGroups, with one byte. The broker then ignores the filters, and fails unless each of its coordinators
	// answers and every other one has a broker. Without it, as in Kafka, it leaves out those that cannot.
	AllGroupsTag = 30120
	// ProtocolTypeTag is on ListGroups, beside AllGroupsTag: the only protocol type to list. A node that does not know it lists all.
	ProtocolTypeTag = 30121
	// MirrorStateTag is on OffsetCommit, and on a topic of CreatePartitions: the MirrorState that the topics must be in.
	// On a Metadata request it asks for the states, which the response then has on its topics.
	MirrorStateTag = 30120
)

// A node that knows no groups would ignore those of a forwarded request, and with them their Deny ACLs. So a request of a user with
// groups has a form that such a node refuses.
const (
	// GroupsPrincipalVersion is the version of an Envelope's principal that has a compact string with the groups before its tags.
	GroupsPrincipalVersion = 10000
	// GroupsMark comes before the JSON of ConsoleKey and SchemaLeaderKey if the caller has groups.
	GroupsMark = "groups "
)

// A Feature is an ability that a node of a cluster announces in its registration, with the levels 0 to FeatureLevel.
type Feature string

// FeaturePrefix begins the name of every Feature.
const FeaturePrefix = "quire."

// FeatureLevel is the highest level of every Feature.
const FeatureLevel = 1

// Features in the registrations of nodes.
const (
	// PingFeature promises that the broker pings the voters.
	PingFeature Feature = "quire.ping.version"
	// RulesFeature says that the broker or controller has Quire's rules: see metadata.Rules. A single node announces it too.
	RulesFeature Feature = "quire.limits.version"
	// RegistryFeature says that the broker has schema.registry.listener. A single node announces it too.
	RegistryFeature Feature = "quire.registry.version"
	// GroupsFeature says that the broker applies the groups of a request that another node relays.
	GroupsFeature Feature = "quire.groups.version"
	// CallsFeature says that the broker serves all of package calls under AdminKey.
	CallsFeature Feature = "quire.calls.version"
	// GroupsClaimFeature says that the broker has sasl.oauthbearer.groups.claim.name. A single node announces it too.
	GroupsClaimFeature Feature = "quire.groups.claim.version"
)

// The features that each role announces.
var (
	ControllerFeatures = []Feature{RulesFeature}
	BrokerFeatures     = []Feature{PingFeature, RulesFeature, GroupsFeature, CallsFeature}
)
