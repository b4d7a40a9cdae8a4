package quire;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Deque;

/** Keeps the kernel from giving a node's port to another socket before the node binds it. The setting belongs to the sandbox's network. */
final class Ports {
    private static final Path RESERVED = Path.of("/proc/sys/net/ipv4/ip_local_reserved_ports");
    private static final int KEPT = 200;
    private static final Deque<String> RECENT = new ArrayDeque<>();

    private Ports() {
    }

    static synchronized int reserve(int port) throws IOException {
        if (RECENT.size() == KEPT) {
            RECENT.removeFirst();
        }
        RECENT.addLast(Integer.toString(port));
        Files.writeString(RESERVED, String.join(",", RECENT));
        return port;
    }
}
