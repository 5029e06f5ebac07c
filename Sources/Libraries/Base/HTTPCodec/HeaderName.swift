import Primitives

/// Well-known header names used by framing, routing or the proxy. Matching one compares a single byte.
public enum KnownHeader: UInt8, Hashable, Sendable, CaseIterable {
  case other = 0
  case host, contentLength, transferEncoding, connection, keepAlive, proxyConnection, expect, upgrade, te, trailer
  case proxyAuthenticate, proxyAuthorization
  case date, server, via, location, contentType, userAgent, authorization, cookie, setCookie, origin
  case accessControlRequestMethod, accessControlRequestHeaders
  case requestID, forwardedFor, forwardedProto, forwardedHost, forwardedClientCert
  case attemptCount, upstreamServiceTime, originalPath, decoratorOperation, overloaded, ratelimited
  case peerMetadata, peerMetadataID, upstreamTimeout, upstreamPerTryTimeout, expectedTimeout
  case retryOn, retryGRPCOn, maxRetries, retriableStatusCodes, retriableHeaderNames
  case notProcessed, meshSource, meshService, headerCase, reasonPhrase
  case grpcTimeout, grpcStatus, grpcMessage, traceparent
  case b3, b3TraceID, b3SpanID, b3ParentSpanID, b3Sampled, b3Flags, clientTraceID, forceTrace

  /// The lower-case name on the wire; empty for `other`.
  public var name: String {
    switch self {
    case .other: ""
    case .host: "host"
    case .contentLength: "content-length"
    case .transferEncoding: "transfer-encoding"
    case .connection: "connection"
    case .keepAlive: "keep-alive"
    case .proxyConnection: "proxy-connection"
    case .expect: "expect"
    case .upgrade: "upgrade"
    case .te: "te"
    case .trailer: "trailer"
    case .proxyAuthenticate: "proxy-authenticate"
    case .proxyAuthorization: "proxy-authorization"
    case .date: "date"
    case .server: "server"
    case .via: "via"
    case .location: "location"
    case .contentType: "content-type"
    case .userAgent: "user-agent"
    case .authorization: "authorization"
    case .cookie: "cookie"
    case .setCookie: "set-cookie"
    case .origin: "origin"
    case .accessControlRequestMethod: "access-control-request-method"
    case .accessControlRequestHeaders: "access-control-request-headers"
    case .requestID: "x-request-id"
    case .forwardedFor: "x-forwarded-for"
    case .forwardedProto: "x-forwarded-proto"
    case .forwardedHost: "x-forwarded-host"
    case .forwardedClientCert: "x-forwarded-client-cert"
    case .attemptCount: "x-envoy-attempt-count"
    case .upstreamServiceTime: "x-envoy-upstream-service-time"
    case .originalPath: "x-envoy-original-path"
    case .decoratorOperation: "x-envoy-decorator-operation"
    case .overloaded: "x-envoy-overloaded"
    case .ratelimited: "x-envoy-ratelimited"
    case .peerMetadata: "x-envoy-peer-metadata"
    case .peerMetadataID: "x-envoy-peer-metadata-id"
    case .upstreamTimeout: "x-envoy-upstream-rq-timeout-ms"
    case .upstreamPerTryTimeout: "x-envoy-upstream-rq-per-try-timeout-ms"
    case .expectedTimeout: "x-envoy-expected-rq-timeout-ms"
    case .retryOn: "x-envoy-retry-on"
    case .retryGRPCOn: "x-envoy-retry-grpc-on"
    case .maxRetries: "x-envoy-max-retries"
    case .retriableStatusCodes: "x-envoy-retriable-status-codes"
    case .retriableHeaderNames: "x-envoy-retriable-header-names"
    case .notProcessed: "x-mesh-not-processed"
    case .meshSource: "x-mesh-source"
    case .meshService: "x-mesh-service"
    case .headerCase: "x-mesh-header-case"
    case .reasonPhrase: "x-mesh-reason-phrase"
    case .grpcTimeout: "grpc-timeout"
    case .grpcStatus: "grpc-status"
    case .grpcMessage: "grpc-message"
    case .traceparent: "traceparent"
    case .b3: "b3"
    case .b3TraceID: "x-b3-traceid"
    case .b3SpanID: "x-b3-spanid"
    case .b3ParentSpanID: "x-b3-parentspanid"
    case .b3Sampled: "x-b3-sampled"
    case .b3Flags: "x-b3-flags"
    case .clientTraceID: "x-client-trace-id"
    case .forceTrace: "x-envoy-force-trace"
    }
  }
}

extension KnownHeader {
  /// Fields that say where a message ends; neither configuration nor authorizers touch them.
  public var isFraming: Bool {
    switch self {
    case .contentLength, .transferEncoding, .connection, .upgrade, .te, .trailer: true
    default: false
    }
  }
}

/// A lower-case field name made ready for lookups: its bytes, hash and known id.
public struct HeaderName: Hashable, Sendable {
  /// The name followed by a colon and a space, as it is serialised.
  let prefix: [UInt8]
  public let hash: UInt32
  public let known: KnownHeader

  /// Nil when `text` is not a token (RFC 9110 5.1).
  public init?(_ text: String) { self.init(bytes: text.utf8) }

  public init?(bytes raw: some Sequence<UInt8>) {
    let bytes = raw.map(ASCII.lowercased)
    guard !bytes.isEmpty, bytes.count <= Int(UInt16.max), bytes.allSatisfy({ ByteClass.has($0, ByteClass.token) }) else {
      return nil
    }
    prefix = bytes + [ASCII.colon, ASCII.space]
    hash = Self.hash(bytes.span)
    known = KnownHeaderTable.shared.find(bytes.span, ignoring: 0)?.known ?? .other
  }

  public init?(_ known: KnownHeader) { self.init(known.name) }

  public var bytes: [UInt8] { Array(prefix.dropLast(2)) }
  var count: Int { prefix.count - 2 }

  /// FNV-1a over ASCII-lower-cased bytes: names are short, and a collision only costs a comparison.
  static func hash(_ name: Span<UInt8>) -> UInt32 {
    var hash = hashSeed
    for i in name.indices { hash = hashed(hash, ASCII.lowercased(name[i])) }
    return hash
  }

  /// Hashes a header name received from a peer. Returns nil unless it is a token that fits a `HeaderField`.
  @inline(__always) static func hash(ofToken name: Span<UInt8>, allowsUppercase: Bool) -> UInt32? {
    guard !name.isEmpty, name.count <= Int(UInt16.max) else { return nil }
    var hash = hashSeed
    for i in name.indices {
      let lowercased = ByteClass.lowercasedToken[Int(name[i])]
      guard lowercased != 0, allowsUppercase || lowercased == name[i] else { return nil }
      hash = hashed(hash, lowercased)
    }
    return hash
  }

  private static let hashSeed: UInt32 = 0x811C_9DC5
  @inline(__always) private static func hashed(_ hash: UInt32, _ lowercased: UInt8) -> UInt32 {
    (hash ^ UInt32(lowercased)) &* 0x0100_0193
  }
}

/// A well-known header with a fixed value, pre-serialised so that adding it takes one copy.
public struct HeaderLine: Hashable, Sendable {
  let known: KnownHeader
  let hash: UInt32
  let nameLength: Int
  /// The whole line with its CRLF.
  let bytes: [UInt8]

  /// Nil when the name is not known, or the value holds control bytes.
  public init?(_ name: HeaderName, _ value: [UInt8]) {
    guard name.known != .other, HeaderBlock.isFieldValue(value.span) else { return nil }
    known = name.known
    hash = name.hash
    nameLength = name.count
    bytes = name.prefix + value + [ASCII.carriageReturn, ASCII.newline]
  }

  public var value: [UInt8] { Array(bytes[(nameLength + 2)..<(bytes.count - 2)]) }
}

/// A set of known names, of which there are at most 64.
public struct KnownHeaders: Hashable, Sendable {
  @usableFromInline var bits: UInt64 = 0

  public init() {}

  public init(_ names: [KnownHeader]) {
    for name in names { insert(name) }
  }

  /// `other` is never a member.
  @inline(__always) mutating func insert(_ name: KnownHeader) {
    if name != .other { bits |= 1 &<< UInt64(name.rawValue) }
  }

  @inlinable @inline(__always) func contains(_ name: KnownHeader) -> Bool { bits & (1 &<< UInt64(name.rawValue)) != 0 }
  @inlinable @inline(__always) func intersects(_ names: KnownHeaders) -> Bool { bits & names.bits != 0 }
}

/// Finds the known id of a name in a table of 256 slots with linear probing. A slot is chosen by three bytes of the name.
struct KnownHeaderTable: Sendable {
  static let shared = KnownHeaderTable()
  private static let nameBytes = 64

  private struct Slot: Sendable {
    var hash: UInt32 = 0
    var known = KnownHeader.other
    var length: UInt8 = 0
  }
  private var slots = [Slot](repeating: Slot(), count: 256)
  /// The bytes of all well-known names. Each starts at offset `64 * rawValue`.
  private var names: [UInt8]

  private init() {
    names = Array(repeating: 0, count: KnownHeader.allCases.count * Self.nameBytes)
    for known in KnownHeader.allCases where known != .other {
      let name = Array(known.name.utf8.prefix(Self.nameBytes))
      var place = Self.place(of: name.span)
      while slots[place].known != .other { place = (place + 1) & 255 }
      slots[place] = Slot(hash: HeaderName.hash(name.span), known: known, length: UInt8(truncatingIfNeeded: name.count))
      for (index, byte) in name.enumerated() { names[Int(known.rawValue) * Self.nameBytes + index] = byte }
    }
  }

  /// Returns the name's slot, ignoring case.
  ///
  /// - Parameter name: not empty.
  @inline(__always) private static func place(of name: Span<UInt8>) -> Int {
    let first = name[0] | 0x20
    let middle = name[name.count >> 1] | 0x20
    let last = name[name.count &- 1] | 0x20
    return (name.count &* 29 &+ Int(last) &* 7 &+ Int(middle) &* 3 &+ Int(first)) & 255
  }

  /// Looks up a well-known header name. A match is a valid token without underscores, so it needs no validation.
  ///
  /// - Parameter bits: 0, or 0x20 to ignore case. Known names are letters, digits and hyphens, so with 0x20 the name must have no
  ///   control byte.
  @inline(__always) func find(_ name: Span<UInt8>, ignoring bits: UInt8) -> (known: KnownHeader, hash: UInt32)? {
    guard !name.isEmpty else { return nil }
    var place = Self.place(of: name)
    while true {
      let slot = slots[place]
      if slot.known == .other { return nil }
      if Int(slot.length) == name.count {
        let start = Int(slot.known.rawValue) * Self.nameBytes
        if Bytes.equal(name, names.span.extracting(start..<(start + name.count)), ignoring: bits) {
          return (slot.known, slot.hash)
        }
      }
      place = (place + 1) & 255
    }
  }
}
