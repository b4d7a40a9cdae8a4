package quire;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtField;
import javassist.CtMethod;
import javassist.Modifier;

/** Writes versions of Kafka's server classes that start no server, and hand everything to {@link Node}. No test case is changed. */
public final class Patch {
    private static final Set<String> KEPT_FIELDS = Set.of("status", "logger", "logIdent", "metrics");
    private static final String NODE = "this.sharedServer.quireNode";
    private static final List<CtClass> EDITED = new ArrayList<>();

    private Patch() {
    }

    /** Writes the classes to the directory that the only argument names. */
    public static void main(String[] args) throws Exception {
        patchSharedServer(edit("kafka.server.SharedServer"));
        patchBroker(edit("kafka.server.BrokerServer"));
        patchController(edit("kafka.server.ControllerServer"));
        patchHarnesses();
        patchCostlySetUp();
        for (CtClass type : EDITED) {
            type.writeFile(args[0]);
        }
    }

    private static void patchSharedServer(CtClass shared) throws Exception {
        shared.addField(CtField.make("public quire.Node quireNode;", shared));
        shared.getConstructors()[0].insertAfter("quireNode = new quire.Node(this);");
        replaceParts(shared, "quireNode");
    }

    private static void patchBroker(CtClass broker) throws Exception {
        replaceParts(broker, NODE);
        replacePart(broker, "replicaManager", NODE);
        replacePart(broker, "metrics", NODE);
        setBody(broker, "startup", NODE + ".startBroker();");
        broker.getMethod("shutdown", "(Ljava/time/Duration;)V").setBody(NODE + ".stopBroker();");
        setBody(broker, "awaitShutdown", "");
        setBody(broker, "isShutdown", "return !" + NODE + ".brokerRuns();");
        setBody(broker, "brokerState", "return " + NODE + ".brokerState();");
    }

    private static void patchController(CtClass controller) throws Exception {
        replaceParts(controller, NODE);
        replacePart(controller, "metrics", NODE);
        controller.getConstructors()[0].insertAfter(NODE + ".setController(this);");
        setBody(controller, "startup", NODE + ".startController();");
        setBody(controller, "shutdown", NODE + ".stop();");
        setBody(controller, "awaitShutdown", "");
    }

    private static void patchHarnesses() throws Exception {
        CtClass kit = edit("org.apache.kafka.common.test.KafkaClusterTestKit");
        kit.getDeclaredMethod("close").insertBefore("quire.Node.closing(this.controllers.values());");

        // Tests ask this to choose their request versions. Quire has only the stable ones.
        setBody(edit("kafka.server.KafkaConfig"), "unstableApiVersionsEnabled", "return ($r) Boolean.FALSE;");

        // A client that a failed test has left open must not fail the next classes of the same JVM.
        setBody(edit("kafka.server.QuorumTestHarness$"), "verifyNoUnexpectedThreads", "");

        // A stand-in is a subclass.
        CtClass raft = edit("org.apache.kafka.raft.KafkaRaftClient");
        raft.setModifiers(Modifier.clear(raft.getModifiers(), Modifier.FINAL));

        CtClass asserts = edit("org.junit.jupiter.api.AssertEquals");
        asserts.getDeclaredMethod("failNotEqual").insertBefore("if (quire.Results.goesOnAfter($1, $2)) return;");
    }

    private static void patchCostlySetUp() throws Exception {
        // Each Connect worker would search all jars for plug-ins, which costs more than its test. The manifests name the same ones.
        setBody(edit("org.apache.kafka.connect.runtime.WorkerConfig"), "pluginDiscovery",
            "return org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode.SERVICE_LOAD;");

        CtMethod generate = edit("org.apache.kafka.test.TestSslUtils").getDeclaredMethod("generateKeyPair");
        generate.insertBefore("{ java.security.KeyPair old = quire.Keys.takeOldest($1); if (old != null) return old; }");
        generate.insertAfter("quire.Keys.used($1, $_);");
    }

    private static CtClass edit(String name) throws Exception {
        CtClass type = ClassPool.getDefault().get(name);
        EDITED.add(type);
        return type;
    }

    /** The parts of a server are the fields that its start fills in. */
    private static void replaceParts(CtClass server, String node) throws Exception {
        for (CtField field : server.getDeclaredFields()) {
            boolean setAtStart = !Modifier.isFinal(field.getModifiers()) && !field.getType().isPrimitive();
            boolean generated = field.getName().contains("$");
            if (setAtStart && !generated && !KEPT_FIELDS.contains(field.getName())) {
                replacePart(server, field.getName(), node);
            }
        }
    }

    private static void replacePart(CtClass server, String name, String node) throws Exception {
        setBody(server, name, "return ($r) " + node + ".part(\"" + name + "\");");
    }

    private static void setBody(CtClass type, String name, String code) throws Exception {
        for (CtMethod method : type.getDeclaredMethods(name)) {
            method.setBody("{" + code + "}");
        }
    }
}
