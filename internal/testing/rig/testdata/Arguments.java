import java.util.HashMap;
import java.util.Map;

/** The arguments of each client: BROKERS TOPIC PARTITIONS INTERVAL_MS [SETTING=VALUE...]. */
record Arguments(String topic, int partitions, long intervalMs, Map<String, Object> config) {
    static Arguments parse(String[] args) {
        Map<String, Object> config = new HashMap<>();
        config.put("bootstrap.servers", args[0]);
        for (int i = 4; i < args.length; i++) {
            String[] setting = args[i].split("=", 2);
            config.put(setting[0], setting[1]);
        }
        return new Arguments(args[1], Integer.parseInt(args[2]), Long.parseLong(args[3]), config);
    }
}
