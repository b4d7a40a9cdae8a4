package declared

import (
	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/config"
)

// JSONSchema describes a file to editors. It has the usual spelling of each key, and leaves the values of configs to Read.
func JSONSchema() any {
	topic := objectOf(topicKeys)
	topic["type"] = []string{"object", "null"}
	file := objectOf(fileKeys)
	file["$schema"] = "http://json-schema.org/draft-07/schema#"
	file["title"] = "A file for quire apply"
	file["patternProperties"] = object{"^" + extensionPrefix: object{}}
	file["definitions"] = object{
		"topic": topic, "subject": objectOf(subjectKeys), "schema": objectOf(schemaKeys), "user": objectOf(userKeys),
		"password": objectOf(passwordKeys), "right": objectOf(rightKeys), "quota": objectOf(quotaKeys),
		"level":          object{"enum": manage.CompatibilityLevels},
		"value":          object{"type": []string{"string", "number", "boolean", "array"}},
		"clusterConfigs": configsOf(ClusterKind, config.Broker()),
		"topicConfigs":   configsOf(TopicKind, config.Topic()),
		"groupConfigs":   configsOf(GroupKind, config.Group()),
	}
	return file
}

func objectOf(keys []key) object {
	properties := object{}
	for _, k := range keys {
		properties[k.name] = object{"description": k.doc, "allOf": []object{k.shape}} // draft 7 ignores what stands beside a $ref
	}
	return object{"type": "object", "properties": properties, "additionalProperties": false}
}

func configsOf(kind Kind, table []config.Option) object {
	var keys []key
	for _, o := range table {
		if _, err := Option(kind, o.Key); err == nil {
			keys = append(keys, key{o.Key, o.Documentation(), shapeOf("value")})
		}
	}
	configs := objectOf(keys)
	configs["patternProperties"] = object{`^listener\.name\.`: shapeOf("value")}
	return configs
}
