import HTTPCodec
import Networking
import Primitives
import Traffic

// Where rules go by the server name of TLS, the client's first bytes are looked at before the connection has a route.
extension TCPForwarding {
  /// A client of CONNECT says nothing before it is answered.
  func beginPeeking() {
    guard greet() else { return close() }
    peek()
  }

  /// Looks at the ClientHello, which stays where it is: the server gets it untouched.
  func peek() {
    switch client.peekHello() {
    case .needMore: return
    case .complete(let hello):
      if routeInput.isForServerName { routeInput.request.host = hello.serverName }
      endPeeking(serverName: hello.serverName)
    case .notTLS: endPeeking(serverName: [])
    case .malformed, nil:
      flags.insert(.downstreamProtocolError)
      termination = "malformed_client_hello"
      close()
    }
  }

  func endPeeking(serverName: [UInt8]) {
    routeInput.request.serverName = serverName
    cancel(&timer)
    cancel(&detectionTimer)
    phase = .connecting
    client.observer = nil
    // ServiceEntries for TLS and for HTTP may share a port.
    serverName.isEmpty && caller.routesByAuthority ? begin() : route()
  }
}
