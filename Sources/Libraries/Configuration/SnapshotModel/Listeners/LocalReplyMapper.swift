import Telemetry

/// A condition on a request and its outcome (Envoy, `AccessLogFilter`).
public indirect enum ResponseCondition: Sendable, Hashable {
  case status(ClosedRange<Int>)
  case milliseconds(ClosedRange<Int>)
  /// Matches if any response flag in this bit mask is set.
  case flags(UInt32)
  case header(RateLimitCondition)
  case expression(AttributeExpression)
  case not(ResponseCondition)
  case all([ResponseCondition])
  case any([ResponseCondition])
}

/// Changes those of the proxy's own responses that meet a condition (Envoy, `ResponseMapper`).
public struct LocalReplyMapper: Sendable, Hashable {
  public var condition: ResponseCondition
  public var status: UInt16?
  public var body: [UInt8]?
  public var format: ReplyFormat?
  public var headers: [HeaderChange] = []

  public init(_ condition: ResponseCondition) { self.condition = condition }
}

/// How the body of one of the proxy's own responses is made (Envoy, `SubstitutionFormatString`).
public struct ReplyFormat: Sendable, Hashable {
  /// A format string, split at each `%LOCAL_REPLY_BODY%`. The original body is inserted between the parts.
  public typealias Text = [CommandFormat]

  public indirect enum Value: Sendable, Hashable {
    case text(Text)
    /// A number, `true`, `false` or `null`.
    case constant(String)
    case object([Member])
    case list([Value])
  }

  public struct Member: Sendable, Hashable {
    public let key: String
    public let value: Value

    public init(key: String, value: Value) {
      self.key = key
      self.value = value
    }
  }

  /// Plain text, or an object in JSON.
  public var root: Value
  public var contentType: String
  public var omitsMissing = false

  public init(_ root: Value, contentType: String) {
    self.root = root
    self.contentType = contentType
  }
}
