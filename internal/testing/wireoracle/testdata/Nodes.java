import kafka.server.KafkaConfig;
import kafka.server.KafkaRaftServer;
import kafka.tools.StorageTool;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.Utils;

/** Nodes CLUSTER_ID RELEASE FILE...: formats and runs a Kafka node for each properties file, until standard input ends. */
public class Nodes {
    public static void main(String[] args) {
        try {
            for (int i = 2; i < args.length; i++) {
                String[] format = {"format", "--cluster-id", args[0], "--release-version", args[1], "--config", args[i]};
                if (StorageTool.execute(format, System.out) != 0) {
                    throw new IllegalStateException("cannot format " + args[i]);
                }
                new KafkaRaftServer(KafkaConfig.fromProps(Utils.loadProps(args[i]), false), Time.SYSTEM).startup();
            }
            System.in.readAllBytes();
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }
}
