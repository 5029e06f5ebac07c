"""One side of an HTTP/2 connection for small messages, by prior knowledge or after ALPN."""

import h2.config
import h2.connection
import h2.events


class HTTP2Peer:
    def __init__(self, connection, is_client):
        self.connection = connection
        self.state = h2.connection.H2Connection(h2.config.H2Configuration(client_side=is_client, header_encoding="utf-8"))
        self.state.initiate_connection()
        self.flush()

    def flush(self):
        self.connection.sendall(self.state.data_to_send())

    def send(self, stream, headers, body=b""):
        self.state.send_headers(stream, [(name.lower(), value) for name, value in headers], end_stream=not body)
        if body:
            self.state.send_data(stream, body, end_stream=True)
        self.flush()

    def messages(self):
        """Every whole message that comes: stream, pairs of headers, body. A reset or GOAWAY is an OSError."""
        unfinished = {}
        while data := self.connection.recv(65536):
            for event in self.state.receive_data(data):
                if isinstance(event, (h2.events.RequestReceived, h2.events.ResponseReceived)):
                    unfinished[event.stream_id] = (event.headers, bytearray())
                elif isinstance(event, h2.events.DataReceived):
                    unfinished[event.stream_id][1].extend(event.data)
                    self.state.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, h2.events.StreamEnded):
                    headers, body = unfinished.pop(event.stream_id)
                    yield event.stream_id, headers, bytes(body)
                elif isinstance(event, (h2.events.StreamReset, h2.events.ConnectionTerminated)):
                    raise ConnectionResetError(f"HTTP/2 error {event.error_code}")
            self.flush()
