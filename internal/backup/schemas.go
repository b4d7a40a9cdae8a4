package backup

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/client"
)

// schemasTopic is the topic of a schema registry, Quire's or another. Records name their schemas by the ids in it.
const schemasTopic = "_schemas"

// warnOfMissingSchemas is for a backup of chosen topics.
func (c *creation) warnOfMissingSchemas(v *client.View) {
	if chosen := c.CreateOptions.Topics; len(chosen) > 0 && !slices.Contains(chosen, schemasTopic) && v.Topics[schemasTopic] != nil {
		c.warn("The backup lacks the schemas, without which another cluster cannot decode records that name one. "+
			"To include them, add --topic %s to quire backup create.", schemasTopic)
	}
}

// warnOfMissingSchemas is for a restore of chosen topics. sameRegistry says that the cluster is the backup's, and has schemas.
func (p *Plan) warnOfMissingSchemas(sameRegistry bool) {
	if p.Backup.topic(schemasTopic) != nil && !p.RestoresSchemas() && !sameRegistry {
		p.warn("The backup's schemas are not restored. Unless the cluster's registry has them under the same ids, "+
			"records that name a schema cannot be decoded, or are decoded by the wrong one. To restore them, add --topic %s.", schemasTopic)
	}
}

// schemasTakenAdvice continues the refusal of topics that exist.
func schemasTakenAdvice(taken []string) string {
	if !slices.Contains(taken, schemasTopic) {
		return ""
	}
	return fmt.Sprintf(".\nThe cluster's schema registry has been used, "+
		"so its ids may stand for other schemas than in the backup's records. If nothing needs its schemas, "+
		"stop the applications that use it, run quire topic delete %s as its error says, and restore again", schemasTopic)
}

// keepsAllSchemas reports whether a target is the registry's topic among others, for which --until and --config are meant.
func (p *Plan) keepsAllSchemas(t *Target) bool {
	return t.Name == schemasTopic && len(p.options.Topics) != 1
}

// protectSchemas exempts the registry's topic from the options that would lose schemas. The registry would give their ids again,
// and the restored records may name them: a record's timestamp can be earlier than that of its schema.
func (p *Plan) protectSchemas(t *Target) {
	const key = "cleanup.policy"
	if _, given := p.options.Configs[key]; given {
		t.configs[key] = "compact"
		p.warn("--config %s does not apply to %s, from which retention would delete schemas.", key, schemasTopic)
	}
	if !p.options.Until.IsZero() {
		p.warn("--until does not apply to %s, so that no schema is lost and no id is given again. "+
			"To go back to earlier schemas, restore that topic alone with --topic %[1]s.", schemasTopic)
	}
}

// RestoresSchemas reports whether the registry's topic is among those of the plan.
func (p *Plan) RestoresSchemas() bool {
	return slices.ContainsFunc(p.Topics, func(t *Target) bool { return t.Name == schemasTopic })
}

// Configs returns those that the restored topic will have.
func (t *Target) Configs() map[string]string { return t.configs }
