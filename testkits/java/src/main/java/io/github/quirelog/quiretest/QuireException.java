package io.github.quirelog.quiretest;

/** The broker did not start, refused a call, or died. */
public final class QuireException extends RuntimeException {
    private static final long serialVersionUID = 1L;

    QuireException(String message) {
        super(message);
    }

    QuireException(String message, Throwable cause) {
        super(message, cause);
    }
}
