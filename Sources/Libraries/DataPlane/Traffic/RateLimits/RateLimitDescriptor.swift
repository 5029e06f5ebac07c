import HTTPCodec
import Primitives
import SnapshotModel

/// The key under which a request is counted for rate limiting (Envoy, `RateLimitDescriptor`).
public struct RateLimitDescriptor: Hashable, Sendable {
  public typealias Entry = RateLimitDomain.Level.Entry
  public var entries: [Entry]
  public init(_ entries: [Entry]) { self.entries = entries }
}

/// The attributes of a call, other than its request, that rate limits use.
public struct RateLimitCall {
  /// 4 or 16 bytes; empty when not known.
  public var remoteAddress: [UInt8]
  /// `spiffe://…`; empty without one.
  public var principal: [UInt8]
  public var sourceCluster: String
  public var destinationCluster: String
  public var context: RequestContext
  /// The dynamic metadata at a path.
  public var metadata: ([String]) -> [UInt8]? = { _ in nil }
  /// Formats an address as text.
  let addressText: ([UInt8]) -> String

  public init(
    remoteAddress: [UInt8], principal: [UInt8] = [], sourceCluster: String = "", destinationCluster: String = "",
    context: RequestContext, addressText: @escaping ([UInt8]) -> String
  ) {
    self.remoteAddress = remoteAddress
    self.principal = principal
    self.sourceCluster = sourceCluster
    self.destinationCluster = destinationCluster
    self.context = context
    self.addressText = addressText
  }
}

extension RateLimitDescriptorRule {
  /// Nil when one of the actions finds nothing.
  func descriptor(of request: some RequestView, _ call: RateLimitCall, valueBytesMax: Int = .max) -> RateLimitDescriptor? {
    var entries: [RateLimitDescriptor.Entry] = []
    for action in actions {
      switch action.entry(of: request, call) {
      case .entry(let entry) where entry.value.count > valueBytesMax:
        entries.append(RateLimitDescriptor.Entry(key: entry.key, value: Array(entry.value.prefix(valueBytesMax))))
      case .entry(let entry): entries.append(entry)
      case .skipped: break
      case .missing: return nil
      }
    }
    return entries.isEmpty ? nil : RateLimitDescriptor(entries)
  }
}

extension RateLimitAction {
  fileprivate enum Outcome {
    case entry(RateLimitDescriptor.Entry)
    /// The entry is omitted from the descriptor.
    case skipped
    case missing
  }

  fileprivate func entry(of request: some RequestView, _ call: RateLimitCall) -> Outcome {
    switch self {
    case .sourceCluster: return Self.entry(Self.sourceClusterKey, Array(call.sourceCluster.utf8))
    case .destinationCluster: return Self.entry(Self.destinationClusterKey, Array(call.destinationCluster.utf8))
    case .genericKey(let key, let value): return Self.entry(key, value)
    case .principal(let key): return call.principal.isEmpty ? .missing : Self.entry(key, call.principal)
    case .requestHeader(let name, let key, let skipIfAbsent):
      guard let value = request.firstValue(of: name, call.context) else { return skipIfAbsent ? .skipped : .missing }
      return Self.entry(key, value)
    case .metadata(let path, let key, let fallback, let skipIfAbsent):
      guard let value = call.metadata(path) ?? fallback else { return skipIfAbsent ? .skipped : .missing }
      return Self.entry(key, value)
    case .queryParameter(let name, let key, let skipIfAbsent):
      guard let value = request.firstValue(ofParameter: name) else { return skipIfAbsent ? .skipped : .missing }
      return Self.entry(key, value)
    case .remoteAddress:
      if call.remoteAddress.isEmpty { return .missing }
      return Self.entry(Self.remoteAddressKey, Array(call.addressText(call.remoteAddress).utf8))
    case .maskedRemoteAddress(let ipv4Bits, let ipv6Bits):
      if call.remoteAddress.isEmpty { return .missing }
      let bits = call.remoteAddress.count == 4 ? ipv4Bits : ipv6Bits
      let network = call.remoteAddress.enumerated().map { index, byte in
        let kept = min(8, max(0, bits - index * 8))
        return byte & ~UInt8(truncatingIfNeeded: 0xFF >> kept)
      }
      return Self.entry(Self.maskedRemoteAddressKey, Array("\(call.addressText(network))/\(bits)".utf8))
    case .headerValueMatch(let key, let value, let conditions, let expected):
      let holds = request.withBytes { bytes in
        for condition in conditions where !condition.holds(for: request, call.context, bytes) { return false }
        return true
      }
      return holds == expected ? Self.entry(key, value) : .missing
    }
  }

  private static func entry(_ key: [UInt8], _ value: [UInt8]) -> Outcome {
    .entry(RateLimitDescriptor.Entry(key: key, value: value))
  }

  private static let sourceClusterKey = Array("source_cluster".utf8)
  private static let destinationClusterKey = Array("destination_cluster".utf8)
  private static let remoteAddressKey = Array("remote_address".utf8)
  private static let maskedRemoteAddressKey = Array("masked_remote_address".utf8)
}

extension RateLimitCondition {
  /// A missing header fails every condition except an inverted presence match.
  func holds(for request: some RequestView, _ context: RequestContext, _ bytes: Span<UInt8>) -> Bool {
    let isPresent = FieldMatch(name: field.name, match: .present).matchesHeader(of: request, context, bytes)
    guard isPresent else { if case .present = field.match { return isInverted } else { return false } }
    return field.matchesHeader(of: request, context, bytes) != isInverted
  }
}

extension RequestView {
  fileprivate func firstValue(ofParameter name: [UInt8]) -> [UInt8]? {
    withBytes { bytes in
      guard let query, let range = QueryParameter.first(name, in: query, bytes) else { return nil }
      var value: [UInt8] = []
      value.append(bytes.extracting(range))
      return value
    }
  }

  /// Of a header that is sent several times the first value counts (Envoy, `request_headers`). `:path` has the query.
  fileprivate func firstValue(of name: [UInt8], _ context: RequestContext) -> [UInt8]? {
    withBytes { bytes in
      let range: Range<Int>?
      if name.first == ASCII.colon {
        switch String(decoding: name, as: UTF8.self) {
        case ":path": range = target
        case ":method": range = methodName
        case ":authority": range = authority
        case ":scheme": return context.scheme
        default: range = nil
        }
      } else {
        var cursor = 0
        range = nextHeader(named: name, from: &cursor)
      }
      guard let range else { return nil }
      var value: [UInt8] = []
      value.append(bytes.extracting(range))
      return value
    }
  }
}
