import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.message.ApiMessageType.ListenerType;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.common.*;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints the stable APIs, settings and feature levels of the Kafka on the class path, each as SUBJECT, a tab and its definition. */
public class Facts {
    static void fact(String subject, String definition) { System.out.println(subject + "\t" + definition); }

    static void settings(String kind, Map<String, ConfigDef.ConfigKey> keys) {
        keys.forEach((name, key) -> {
            String value = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
            fact("setting " + kind + " " + name, key.type + (value == null ? "" : " default '" + value + "'"));
        });
    }

    public static void main(String[] args) {
        for (var listener : ListenerType.values()) {
            for (var api : ApiKeys.apisForListener(listener)) {
                if (api.hasValidVersion() && api.latestVersion(false) >= api.oldestVersion()) {
                    fact("api " + listener.name().toLowerCase(Locale.ROOT) + " " + api.id, "versions " + api.oldestVersion() + "-" + api.latestVersion(false));
                }
            }
        }
        settings("broker", kafka.server.KafkaConfig.configDef().configKeys());
        settings("topic", LogConfig.configKeys());
        settings("group", GroupConfig.CONFIG_DEF.configKeys());
        for (var v : MetadataVersion.VERSIONS) {
            if (v.isProduction()) fact("feature metadata.version " + v.featureLevel(), v + (v.didMetadataChange() ? " changes metadata" : ""));
        }
        for (var feature : Feature.PRODUCTION_FEATURES) {
            for (var v : feature.featureVersions()) {
                if (v.featureLevel() > 0 && v.featureLevel() <= feature.latestProduction()) {
                    fact("feature " + feature.featureName() + " " + v.featureLevel(), "since " + v.bootstrapMetadataVersion().featureLevel() + " requires " + new TreeMap<>(v.dependencies()));
                }
            }
        }
    }
}
