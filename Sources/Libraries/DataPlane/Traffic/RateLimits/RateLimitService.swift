import Primitives
import Protobuf
import SnapshotModel

/// A request to a rate limit service (`envoy.service.ratelimit.v3.RateLimitRequest`).
public struct RateLimitRequest {
  public static let method = "/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit"

  private let domain: String
  private let descriptors: [RateLimitDescriptor]

  public init(domain: String, descriptors: [RateLimitDescriptor]) {
    self.domain = domain
    self.descriptors = descriptors
  }

  public var encoded: [UInt8] {
    var message = ProtobufWriter()
    message.write(1, domain)
    for descriptor in descriptors {
      message.write(2) { message in
        for entry in descriptor.entries { message.write(1, key: entry.key, value: entry.value) }
      }
    }
    return message.bytes
  }
}

/// A rate limit decision, from an external service (`envoy.service.ratelimit.v3.RateLimitResponse`) or from the mesh.
public struct RateLimitResponse: Sendable, Equatable {
  public var isOverLimit = false
  public var statuses: [DescriptorStatus] = []
  public var responseFields: [CheckResponse.Field] = []
  public var requestFields: [CheckResponse.Field] = []
  public var body: [UInt8] = []

  /// The usage of one descriptor against its limit.
  public struct DescriptorStatus: Sendable, Hashable {
    public var limit: Int
    public var seconds: Int
    public var name: [UInt8] = []
    public var remaining = 0
    public var resetSeconds = 0
    public init(limit: Int, seconds: Int) {
      self.limit = limit
      self.seconds = seconds
    }
  }

  public init() {}

  /// Reads the fields 1 `overall_code`, whose value 2 is `OVER_LIMIT`, 2 `statuses`, 3 and 4 with headers to
  /// add, and 5 `raw_body`.
  public init(parsing bytes: ArraySlice<UInt8>) throws(ProtobufError) {
    var message = ProtobufReader(bytes)
    while let field = try message.next() {
      switch field.number {
      case 1: isOverLimit = field.unsigned == 2
      case 2: if let status = try DescriptorStatus(field.message) { statuses.append(status) }
      case 3: responseFields.append(try Self.field(field.message, .append))
      case 4: requestFields.append(try Self.field(field.message, .overwrite))
      case 5: body = Array(field.bytes ?? [])
      default: break
      }
    }
  }

  private static func field(_ reader: ProtobufReader, _ action: CheckResponse.Action) throws(ProtobufError)
    -> CheckResponse.Field
  {
    let (name, value) = try CheckResponse.Field.pair(reader, lowercasesName: true)
    return CheckResponse.Field(name: name, value: value, action: action)
  }
}

extension RateLimitResponse.DescriptorStatus {
  /// Reads the fields 2 `current_limit`, 3 `limit_remaining` and 4 `duration_until_reset`. Nil for a descriptor
  /// without a limit.
  fileprivate init?(_ reader: ProtobufReader) throws(ProtobufError) {
    var limit: Int?
    self.init(limit: 0, seconds: 0)
    var message = reader
    while let field = try message.next() {
      switch field.number {
      case 2:
        var current = field.message
        limit = 0
        while let field = try current.next() {
          switch field.number {
          case 1: limit = Int(UInt32(clamping: field.unsigned ?? 0))
          case 2: seconds = RateLimit.Unit(number: field.unsigned ?? 0)?.seconds ?? 0
          case 3: name = Array(field.bytes ?? [])
          default: break
          }
        }
      case 3: remaining = Int(UInt32(clamping: field.unsigned ?? 0))
      case 4:
        var duration = field.message
        while let field = try duration.next() {
          if field.number == 1 { resetSeconds = Int(UInt32(clamping: field.unsigned ?? 0)) }
        }
      default: break
      }
    }
    guard let limit else { return nil }
    self.limit = limit
  }
}

extension RateLimit.Unit {
  /// By its number in Envoy's messages.
  fileprivate init?(number: UInt64) {
    switch number {
    case 1: self = .second
    case 2: self = .minute
    case 3: self = .hour
    case 4: self = .day
    case 5: self = .month
    case 6: self = .year
    case 7: self = .week
    default: return nil
    }
  }
}

extension RateLimitFilter {
  /// Converts a rate limit response, or its absence, into the decision on the request.
  ///
  /// - Parameter response: nil if no decision could be obtained.
  public func verdict(on response: RateLimitResponse?) -> AuthorizerVerdict {
    guard let response else {
      if !deniesOnFailure { return .goesOn(CheckResponse.Changes()) }
      return .refused(
        Admission.Refusal(
          answer: LocalReply(status: failureStatus, body: "", flags: .rateLimitServiceError, details: "rate_limiter_error")))
    }
    let limitFields = addsRateLimitHeaders ? Self.fields(of: response.statuses) : []
    guard response.isOverLimit else {
      var changes = CheckResponse.Changes()
      changes.requestFields = response.requestFields
      changes.responseFields = response.responseFields + limitFields
      return .goesOn(changes)
    }
    var reply = LocalReply(status: status, body: "", flags: .rateLimited, details: "request_rate_limited")
    if refusesAsExhausted { reply.grpcStatus = 8 }
    var refusal = Admission.Refusal(answer: reply)
    refusal.body = response.body
    refusal.fields = (response.responseFields + limitFields).map { HeaderOperations.Field(name: $0.name, value: $0.value) }
    if marksRefusals { refusal.fields.append(Self.mark) }
    refusal.fields += responseHeaders
    return .refused(refusal)
  }

  private static let mark = HeaderOperations.Field(name: Array("x-envoy-ratelimited".utf8), value: Array("true".utf8))

  /// Builds the rate limit headers: the tightest limit, then every limit's window (draft-polli-ratelimit-headers-03).
  private static func fields(of statuses: [RateLimitResponse.DescriptorStatus]) -> [CheckResponse.Field] {
    guard let tightest = statuses.min(by: { $0.remaining < $1.remaining }) else { return [] }
    let policies = statuses.map { status in
      // Keep only the characters that are safe in a quoted header value.
      let shown = status.name.filter {
        (ASCII.space..<ASCII.delete).contains($0) && $0 != ASCII.quote && $0 != ASCII.backslash
      }
      let name = shown.isEmpty ? "" : ";name=\"\(String(decoding: shown, as: UTF8.self))\""
      return ", \(status.limit);w=\(status.seconds)\(name)"
    }
    return [
      ("x-ratelimit-limit", "\(tightest.limit)\(policies.joined())"), ("x-ratelimit-remaining", "\(tightest.remaining)"),
      ("x-ratelimit-reset", "\(tightest.resetSeconds)"),
    ].map { CheckResponse.Field(name: Array($0.0.utf8), value: Array($0.1.utf8)) }
  }
}
