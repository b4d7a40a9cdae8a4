import java.util.*;
import java.util.concurrent.ExecutionException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.config.ConfigResource.Type;

/** Prints describe-configs.tsv for the new broker at the address in the first argument. */
public class Configs {
  public static void main(String[] args) throws Exception {
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
      admin.createTopics(List.of(new NewTopic("t", 1, (short) 1))).all().get();
      while (!admin.listTopics().names().get().contains("t")) Thread.sleep(100);
      System.out.println("entity\tname\tvalue\ttype\tsource\tread_only\tsensitive\tsynonyms\tdoc_chars\tclass\tset_on_broker\tset_on_default");
      describe(admin, "broker", Type.BROKER, "1");
      describe(admin, "broker-default", Type.BROKER, "");
      describe(admin, "topic", Type.TOPIC, "t");
      describe(admin, "group", Type.GROUP, "g");
      describe(admin, "client-metrics", Type.CLIENT_METRICS, "m");
    }
  }

  static void describe(Admin admin, String entity, Type type, String name) throws Exception {
    var resource = new ConfigResource(type, name);
    var options = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
    var entries = new ArrayList<>(admin.describeConfigs(List.of(resource), options).all().get().get(resource).entries());
    entries.sort(Comparator.comparing(ConfigEntry::name));
    for (ConfigEntry e : entries) {
      String synonyms = e.synonyms().stream().map(s -> s.source() + ":" + s.name() + "=" + s.value()).collect(Collectors.joining(", "));
      String onBroker = "", onDefault = "", kind = "";
      if (entity.equals("broker")) {
        onBroker = set(admin, "1", e);
        onDefault = set(admin, "", e);
        kind = classify(onBroker, onDefault);
      }
      int documented = e.documentation() == null ? 0 : e.documentation().length();
      var columns = Arrays.asList(entity, e.name(), e.value(), e.type(), e.source(), e.isReadOnly(), e.isSensitive(), synonyms, documented, kind, onBroker, onDefault);
      System.out.println(columns.stream().map(String::valueOf).collect(Collectors.joining("\t")));
    }
  }

  /** Returns the answer to a change that is only validated. */
  static String set(Admin admin, String broker, ConfigEntry e) throws InterruptedException {
    boolean number = Set.of("INT", "LONG", "SHORT", "DOUBLE").contains(e.type().name());
    String value = e.value() != null ? e.value() : number ? "1" : "x";
    var change = new AlterConfigOp(new ConfigEntry(e.name(), value), AlterConfigOp.OpType.SET);
    try {
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(Type.BROKER, broker), List.of(change)), new AlterConfigsOptions().validateOnly(true)).all().get();
      return "accepted";
    } catch (ExecutionException refused) {
      return refused.getCause().getClass().getSimpleName() + ": " + refused.getCause().getMessage().replace("[" + e.name() + "]", "[KEY]");
    }
  }

  static String classify(String onBroker, String onDefault) {
    if (onBroker.equals("accepted")) return onDefault.equals("accepted") ? "cluster-wide" : "per-broker";
    if (onDefault.equals("accepted")) return "cluster-wide only";
    if (onBroker.contains("per-listener")) return "per-listener";
    return onBroker.contains("dynamically") ? "read-only" : "refused";
  }
}
