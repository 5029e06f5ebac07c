import HTTPCodec
import Transport

/// Any failure of the admin API.
public struct AdminFailure: Codable, Sendable, Error, CustomStringConvertible {
  /// A stable, machine-readable error code. Nodes of other versions may know more codes.
  public struct Code: RawRepresentable, Codable, Sendable, Hashable {
    public let rawValue: String
    public init(rawValue: String) { self.rawValue = rawValue }
    init(_ code: MeshError.Code) { rawValue = "\(code)" }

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
}

extension AdminFailure {
  static func invalid(_ message: String) -> AdminFailure { AdminFailure(code: .invalid, message: message) }

  init(_ error: any Error) {
    self =
      switch error {
      case let failure as AdminFailure: failure
      case let error as MeshError: AdminFailure(code: Code(error.code), message: error.message)
      default: AdminFailure(code: .internal, message: "\(error)")
      }
  }

  public var response: HTTPResponse {
    var response = (try? HTTPResponse(json: self)) ?? HTTPResponse(status: 500, text: "internal error\n")
    response.status = status
    return response
  }

  private var status: Int {
    switch code {
    case .invalid, Code(.badArguments): 400
    case .forbidden, Code(.unauthorized): 403
    case .notFound: 404
    case .conflict: 409
    case .tooLarge: 413
    case .timeout: 504
    case .unavailable, Code(.noQuorum), Code(.notHolder), Code(.nodeUnreachable), Code(.overloaded): 503
    default: 500
    }
  }
}
