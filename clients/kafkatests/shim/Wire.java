package quire;

import java.io.DataInputStream;
import java.io.IOException;
import java.net.Socket;
import java.nio.ByteBuffer;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.AbstractResponse;
import org.apache.kafka.common.requests.RequestHeader;

/** Sends the shim's own requests to a node. Any error code in the response is an IOException. */
final class Wire {
    private Wire() {
    }

    static AbstractResponse ask(int port, AbstractRequest request) throws IOException {
        try (Socket socket = new Socket("localhost", port)) {
            return ask(socket, request);
        }
    }

    static AbstractResponse ask(Socket socket, AbstractRequest request) throws IOException {
        var header = new RequestHeader(request.apiKey(), request.version(), "shim", 0);
        ByteBuffer body = request.serializeWithHeader(header);
        ByteBuffer frame = ByteBuffer.allocate(Integer.BYTES + body.remaining()).putInt(body.remaining()).put(body);
        socket.getOutputStream().write(frame.array());

        socket.setSoTimeout(Node.TIMEOUT_MS);
        var in = new DataInputStream(socket.getInputStream());
        var response = AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
        socket.setSoTimeout(0);
        if (response.errorCounts().keySet().stream().anyMatch(error -> error != Errors.NONE)) {
            throw new IOException("The shim's own request failed: " + response);
        }
        return response;
    }
}
