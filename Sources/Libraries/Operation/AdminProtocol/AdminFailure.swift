/// Any failure of the admin API.
public struct AdminFailure: Codable, Sendable, Error, CustomStringConvertible {
  /// A stable, machine-readable error code. Nodes of other versions may know more codes.
  public struct Code: RawRepresentable, Codable, Sendable, Hashable {
    public let rawValue: String
    public init(rawValue: String) { self.rawValue = rawValue }

    public static let invalid = Code(rawValue: "invalid")
    public static let forbidden = Code(rawValue: "forbidden")
    public static let notFound = Code(rawValue: "notFound")
    public static let conflict = Code(rawValue: "conflict")
    public static let tooLarge = Code(rawValue: "tooLarge")
    public static let timeout = Code(rawValue: "timeout")
    public static let unavailable = Code(rawValue: "unavailable")
    public static let `internal` = Code(rawValue: "internal")
  }

  public var code: Code
  public var message: String
  public var findings: [FindingInfo]
  public init(code: Code, message: String, findings: [FindingInfo] = []) {
    self.code = code
    self.message = message
    self.findings = findings
  }
  public var description: String { message }

  public static func invalid(_ message: String) -> AdminFailure { AdminFailure(code: .invalid, message: message) }
}
