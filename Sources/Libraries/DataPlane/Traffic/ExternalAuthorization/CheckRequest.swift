import HTTPCodec
import Primitives
import Protobuf
import SnapshotModel

/// What an authorizer is asked (`envoy.service.auth.v3.CheckRequest`).
public struct CheckRequest: Sendable {
  public struct Peer: Sendable {
    /// Address as text.
    public var address: String
    public var port: UInt16
    /// The SPIFFE id; empty without one.
    public var principal: String
    public init(address: String, port: UInt16, principal: String) {
      self.address = address
      self.port = port
      self.principal = principal
    }
  }

  /// The attributes of an HTTP request, which are absent for a TCP connection.
  public struct HTTP: Sendable {
    public var id: [UInt8] = []
    public var method: [UInt8] = []
    /// By lower-case names, pseudo-headers among them. Repeated fields are joined with a comma.
    public var headers: [(name: [UInt8], value: [UInt8])] = []
    /// The path, including the query string.
    public var path: [UInt8] = []
    public var host: [UInt8] = []
    public var scheme: [UInt8] = []
    public var size: Int?
    public var version = "HTTP/1.1"
    public var body: [UInt8] = []
    /// Whether the body is sent as raw bytes rather than as UTF-8 text.
    public var packsAsBytes = false
    public init() {}
  }

  public var source: Peer
  public var destination: Peer
  public var http: HTTP?
  /// The SNI of the TLS handshake.
  public var serverName: [UInt8]?
  public var context: [String: String] = [:]
  /// The time of the request, as Unix time.
  public var time: (seconds: UInt64, nanoseconds: UInt32)

  public init(
    source: Peer, destination: Peer, http: HTTP?, serverName: [UInt8]?, time: (seconds: UInt64, nanoseconds: UInt32)
  ) {
    self.source = source
    self.destination = destination
    self.http = http
    self.serverName = serverName
    self.time = time
  }

  /// The message's only field is an `AttributeContext`. Of its fields, these are written: 1 `source`, 2
  /// `destination`, 4 `request` (with 1 `time` and 2 `http`), 10 `context_extensions`, 11 `metadata_context`,
  /// which stays empty, and 12 `tls_session`.
  public var encoded: [UInt8] {
    var message = ProtobufWriter()
    message.write(1) { attributes in
      attributes.write(1) { $0.write(source) }
      attributes.write(2) { $0.write(destination) }
      if let http {
        attributes.write(4) { request in
          request.write(1) { timestamp in
            timestamp.write(1, time.seconds)
            timestamp.write(2, UInt64(time.nanoseconds))
          }
          request.write(2) { $0.write(http) }
        }
      }
      for (key, value) in context.sorted(by: { $0.key < $1.key }) {
        attributes.write(10) { entry in
          entry.write(1, Array(key.utf8))
          entry.write(2, Array(value.utf8))
        }
      }
      attributes.write(11) { _ in }
      if let serverName { attributes.write(12) { $0.write(1, serverName) } }
    }
    return message.bytes
  }
}

extension CheckRequest.HTTP {
  /// - Parameter body: the part of the request's body that the authorizer gets; nil if it gets none.
  public init(_ head: RequestHead, isHTTP2: Bool, _ body: CheckedBody?) {
    let headers = head.headers
    id = headers.value(.requestID).map(headers.copy) ?? []
    method = headers.copy(head.methodName)
    path = headers.copy(head.target)
    host = headers.copy(head.authority)
    scheme = headers.copy(head.scheme)
    version = isHTTP2 ? "HTTP/2" : "HTTP/1.1"
    let pseudo = [(":authority", host), (":method", method), (":path", path), (":scheme", scheme)]
    self.headers = pseudo.map { (name: Array($0.0.utf8), value: $0.1) } + Self.joined(headers)
    guard let body else { return }
    size = body.size
    self.body = body.bytes
    packsAsBytes = body.isPackedAsBytes
    self.headers.append((Self.partialBody, Array((body.isPartial ? "true" : "false").utf8)))
  }

  /// Removes the headers that must not be sent to the authorizer.
  public mutating func tell(only names: [ValueMatch]) {
    if names.isEmpty { return }
    headers.removeAll { field in
      field.name.first != ASCII.colon && field.name != Self.partialBody && !names.contains { $0.matches(field.name.span) }
    }
  }

  static let partialBody = Array("x-envoy-auth-partial-body".utf8)

  /// Merges repeated headers, so that each lower-case name appears once with all its values.
  private static func joined(_ headers: HeaderBlock) -> [(name: [UInt8], value: [UInt8])] {
    var found: [(name: [UInt8], value: [UInt8])] = []
    var places: [[UInt8]: Int] = [:]
    for field in headers.fields where !field.isRemoved && field.known != .host {
      let name = headers.copy(field.name).map(ASCII.lowercased)
      let value = headers.copy(field.value)
      if let place = places[name] {
        found[place].value += (name.elementsEqual("cookie".utf8) ? [ASCII.semicolon, ASCII.space] : [ASCII.comma]) + value
      } else {
        places[name] = found.count
        found.append((name, value))
      }
    }
    return found
  }
}

/// The part of a request's body that is sent to its authorizer.
public struct CheckedBody: Sendable, Hashable {
  public var bytes: [UInt8]
  public var isPartial: Bool
  /// The size of the whole body, as far as it is known.
  public var size: Int
  public var isPackedAsBytes: Bool

  /// - Parameters:
  ///   - received: the bytes of the body that have arrived so far.
  ///   - isWhole: whether they are the whole body.
  /// - Returns: nil when the body is longer than it may be.
  public init?(_ received: [UInt8], isWhole: Bool, announced: UInt64?, for terms: ExternalAuthorizer.Body) {
    isPartial = !isWhole || received.count > terms.bytesMax
    if isPartial && !terms.allowsPart { return nil }
    bytes = received.count > terms.bytesMax ? Array(received.prefix(terms.bytesMax)) : received
    size = max(received.count, Int(clamping: announced ?? 0))
    isPackedAsBytes = terms.isPackedAsBytes
  }
}

/// Replaces invalid UTF-8, which protobuf strings forbid and the authorizer would fail to decode.
private func repaired(_ text: [UInt8]) -> [UInt8] {
  text.allSatisfy { $0 < 0x80 } ? text : Array(String(decoding: text, as: UTF8.self).utf8)
}

extension ProtobufWriter {
  /// An `AttributeContext.Peer`: 1 `address`, which wraps a `SocketAddress`, and 4 `principal`.
  fileprivate mutating func write(_ peer: CheckRequest.Peer) {
    write(1) { address in
      address.write(1) { socket in
        socket.write(2, peer.address)
        socket.write(3, UInt64(peer.port))
      }
    }
    write(4, peer.principal)
  }

  fileprivate mutating func write(_ http: CheckRequest.HTTP) {
    write(1, repaired(http.id))
    write(2, http.method)
    for field in http.headers { write(3, key: field.name, value: repaired(field.value)) }
    write(4, repaired(http.path))
    write(5, repaired(http.host))
    write(6, http.scheme)
    if let size = http.size { write(9, UInt64(size)) }
    write(10, http.version)
    if http.packsAsBytes { write(12, http.body) } else { write(11, repaired(http.body)) }
  }
}
