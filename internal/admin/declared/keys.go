package declared

import (
	"slices"

	"github.com/quire-log/quire/internal/security/quota"
)

// A key is a member of an object in a file. The reader and the JSON Schema share these tables.
type key struct {
	name, doc string
	// shape is the JSON Schema of its value.
	shape object
}

type object = map[string]any

// The sections of a file.
const (
	ClusterSection = "cluster"
	TopicsSection  = "topics"
	SchemasSection = "schemas"
	UsersSection   = "users"
	QuotasSection  = "quotas"
	GroupsSection  = "groups"
)

// Sections lists them in the order in which Write writes them.
var Sections = []string{ClusterSection, TopicsSection, SchemasSection, UsersSection, QuotasSection, GroupsSection}

// defaultWord stands for the default of a config. In quotes, it is a value like any other.
const defaultWord = "default"

// extensionPrefix begins the keys at the top of a file that only hold anchors.
const extensionPrefix = "x-"

var (
	textShape   = object{"type": "string"}
	switchShape = object{"type": "boolean"}
	countShape  = object{"type": "integer", "minimum": 1}
	amountShape = object{"type": []string{"string", "number"}}
	namesShape  = object{"type": []string{"array", "string"}, "items": textShape}
)

func shapeOf(definition string) object { return object{"$ref": "#/definitions/" + definition} }

func listOf(definition string) object { return object{"type": "array", "items": shapeOf(definition)} }

func byName(definition string) object {
	return object{"type": []string{"object", "null"}, "additionalProperties": shapeOf(definition)}
}

var fileKeys = []key{
	{ClusterSection, "The dynamic broker configs of the whole cluster. Those that are not listed stay.", shapeOf("clusterConfigs")},
	{TopicsSection, "Topics by name. Each has exactly the listed configs.", byName("topic")},
	{"compatibility", "The schema registry's default compatibility level.", shapeOf("level")},
	{SchemasSection, "Subjects by name, such as orders-value.", byName("subject")},
	{UsersSection, "Users by name, or principals such as Group:ops. Each has exactly the listed rights.", byName("user")},
	{QuotasSection, "Quotas of users, client ids and IP addresses. Each has exactly the listed limits.", listOf("quota")},
	{GroupsSection, "The configs of groups, by group id. Each has exactly the listed configs.", byName("groupConfigs")},
}

var topicKeys = []key{
	{"partitions", "The number of partitions. It can only grow.", countShape},
	{"replicas", "The replication factor.", countShape},
	{"retention", "How long records stay, such as 30d, unlimited or default.", textShape},
	{"compact", "Keep the latest record of each key; with retention, only for that long.", switchShape},
	{"configs", "Any topic configs. Times and sizes take units.", shapeOf("topicConfigs")},
	{"absent", "Delete the topic and its records.", switchShape},
}

var schemaKeys = []key{
	{"file", "The file with the schema, relative to this file.", textShape},
	{"text", "The schema itself, instead of a file.", textShape},
	{"type", "The language, if neither the file's name nor the text tells it.", object{"enum": []string{"avro", "protobuf", "json"}}},
	{"references", "For each import or type, the SUBJECT or SUBJECT:VERSION that has it.",
		object{"type": "object", "additionalProperties": textShape}},
}

var subjectKeys = append(slices.Clone(schemaKeys),
	key{"earlier", "Versions to register before this one, the oldest first.", listOf("schema")},
	key{"compatibility", "The subject's compatibility level.", shapeOf("level")},
	key{"absent", "Delete the subject softly, so that its records can still be decoded.", switchShape},
)

var userKeys = []key{
	{"password", "Where the password of a SCRAM user comes from.", shapeOf("password")},
	{"mechanism", "The only SCRAM mechanism that the user needs.", object{"enum": []string{"SCRAM-SHA-256", "SCRAM-SHA-512"}}},
	{"writes", "Topics that the user may write, describe and create. A name that ends in * is a prefix.", namesShape},
	{"reads", "Topics that the user may read and describe. A name that ends in * is a prefix.", namesShape},
	{"groups", "Groups as which the user may read. A name that ends in * is a prefix.", namesShape},
	{"transactional-ids", "Transactional ids that the user may use. A name that ends in * is a prefix.", namesShape},
	{"allow", "Any other operations that are allowed.", listOf("right")},
	{"deny", "Operations that are denied, whatever allows them.", listOf("right")},
	{"absent", "Delete the user's credentials and ACLs.", switchShape},
}

var passwordKeys = []key{
	{"env", "The environment variable with the password.", textShape},
	{"file", "The file with the password, relative to this file.", textShape},
}

var rightKeys = []key{
	{"operations", "Operations such as Read, Describe or All.", namesShape},
	{"topic", "Topics. A name that ends in * is a prefix.", namesShape},
	{"group", "Groups. A name that ends in * is a prefix.", namesShape},
	{"transactional-id", "Transactional ids. A name that ends in * is a prefix.", namesShape},
	{"cluster", "The cluster.", switchShape},
	{"delegation-token", "Ids of delegation tokens.", namesShape},
	{"user", "Principals for whom tokens are made.", namesShape},
	{"host", "Only for clients at this IP address, or in a network like 10.0.0.0/8.", textShape},
	{"pattern", "Take the names as they are, without a meaning for *.", object{"enum": []string{"literal", "prefixed"}}},
}

var quotaKeys = []key{
	{"user", "The user that is limited.", textShape},
	{"all-users", "The default for users.", switchShape},
	{"client-id", "The client id that is limited.", textShape},
	{"all-clients", "The default for client ids.", switchShape},
	{"ip", "The IP address that is limited.", textShape},
	{"all-ips", "The default for IP addresses.", switchShape},
	{"produce", "Bytes per second to each broker, such as 10MiB.", amountShape},
	{"consume", "Bytes per second from each broker.", amountShape},
	{"request-time", "A share of one core in request handlers, such as 50%.", amountShape},
	{"mutations", "Partitions that are created or deleted per second.", amountShape},
	{"connections", "New connections per second, for an IP address.", amountShape},
}

// LimitNames has the word of a file for each kind of quota.
var LimitNames = map[quota.Kind]string{
	quota.Produce: "produce", quota.Fetch: "consume", quota.RequestTime: "request-time", quota.Mutations: "mutations",
	quota.Connections: "connections",
}

// defaultEntities has the key for the default of each type of a quota's entity.
var defaultEntities = map[string]string{"user": "all-users", "client-id": "all-clients", "ip": "all-ips"}

func namesOf(keys []key) (names []string) {
	for _, k := range keys {
		names = append(names, k.name)
	}
	return names
}
