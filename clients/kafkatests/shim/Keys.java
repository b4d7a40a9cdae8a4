package quire;

import java.security.KeyPair;
import java.util.ArrayDeque;
import java.util.HashMap;
import java.util.Map;
import java.util.Queue;

/** Hands out the key pairs of earlier tests in turn, because generating them takes most of a TLS test's CPU time. */
public final class Keys {
    /** More than the nodes and clients of one test need, so that their keys differ. */
    private static final int DISTINCT = 16;
    private static final Map<String, Queue<KeyPair>> USED = new HashMap<>();

    private Keys() {
    }

    /** Takes the pair that was used longest ago, or returns null if another must be generated. */
    public static synchronized KeyPair takeOldest(String algorithm) {
        Queue<KeyPair> used = USED.computeIfAbsent(algorithm, name -> new ArrayDeque<>());
        return used.size() < DISTINCT ? null : used.remove();
    }

    /** Records that a test has got a pair, after {@link #takeOldest}. */
    public static synchronized void used(String algorithm, KeyPair pair) {
        USED.get(algorithm).add(pair);
    }
}
