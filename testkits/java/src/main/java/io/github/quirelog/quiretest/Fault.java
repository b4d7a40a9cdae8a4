package io.github.quirelog.quiretest;

import java.util.Map;

/** An injected fault. Closing it removes it. */
public final class Fault implements AutoCloseable {
    private final Control control;
    private final String path;
    private Integer finalHits;

    Fault(Control control, long id) {
        this.control = control;
        this.path = "/faults/" + id;
    }

    /** Counts the requests that the fault has hit, also after its removal. */
    public synchronized int hits() {
        return finalHits != null ? finalHits : (int) control.call("GET", path, Map.of()).number("hits");
    }

    /** Ends the fault, unless it has ended. A request that is being delayed waits out its delay. */
    public synchronized void remove() {
        if (finalHits == null) {
            finalHits = (int) control.call("DELETE", path, Map.of()).number("hits");
        }
    }

    @Override
    public void close() {
        remove();
    }
}
