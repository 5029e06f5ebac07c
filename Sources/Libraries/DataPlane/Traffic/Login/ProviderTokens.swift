import Primitives

/// The answer of a token endpoint (RFC 6749 5.1 and 5.2).
public struct ProviderTokens: Sendable, Hashable {
  public let accessToken: String
  public let refreshToken: String?
  public let idToken: String?
  public let seconds: UInt64?

  static let limits = JSONValue.Limits(bytes: LoginLimits.sessionBytesMax, depth: 16, values: 8_192)

  public init(status: Int, body: [UInt8], isRefresh: Bool = false) throws(LoginFailure) {
    let document: JSONValue? = try? JSONValue(parsing: body, limits: Self.limits)
    guard status == 200, document?["error"]?.string == nil else {
      throw Self.failure(status: status, document, isRefresh: isRefresh)
    }
    func token(_ name: String) -> String? {
      document?[name]?.string.flatMap {
        !$0.isEmpty && $0.utf8.allSatisfy { $0 >= ASCII.space && $0 < ASCII.delete } ? $0 : nil
      }
    }
    guard let access = token("access_token") else { throw .unavailable("the provider's answer has no access_token") }
    accessToken = access
    refreshToken = token("refresh_token")
    idToken = token("id_token")
    // Microsoft has sent the number as a string.
    let written: UInt64? = document?["expires_in"]?.unsigned ?? document?["expires_in"]?.string.flatMap { UInt64($0) }
    seconds = written.flatMap { $0 == 0 ? nil : min($0, UInt64(UInt32.max)) }
  }

  private static func failure(status: Int, _ document: JSONValue?, isRefresh: Bool) -> LoginFailure {
    let error: String? = document?["error"]?.string
    let words: String = "the provider answers \(status)\(error.map { " " + $0.printableStart } ?? "")"
    // Only the operator reads the description.
    let described: String = words + description(document?["error_description"]?.string)
    if error == "invalid_grant" { return .refused(words) }
    if error == "temporarily_unavailable" { return .unavailable(described) }
    if status == 500 || error == "server_error" { return .providerError(described) }
    if ["invalid_client", "unauthorized_client"].contains(error) || status == 401 {
      return .misconfigured("\(described); check clientID, clientSecret and the kind of client")
    }
    guard [200, 400, 403].contains(status) else { return .unavailable(described) }
    // Some providers reject a grant with an empty body, or a refresh with a non-standard error code.
    return error == nil || isRefresh ? .refused(words) : .misconfigured(described)
  }

  /// An `error_description` in brackets; empty without one.
  public static func description(_ text: String?) -> String {
    text.map { " (\($0.printable(upTo: LoginLimits.descriptionBytesMax)))" } ?? ""
  }
}

extension String {
  /// The printable beginning of untrusted text, for use in a message.
  public var printableStart: String { printable(upTo: 120) }

  public func printable(upTo bytes: Int) -> String {
    let printable = utf8.prefix(bytes).map { byte -> UInt8 in
      if byte < ASCII.space { ASCII.space } else if byte < ASCII.delete { byte } else { ASCII.questionMark }
    }
    return String(decoding: printable, as: UTF8.self)
  }
}
