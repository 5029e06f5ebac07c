import Primitives

extension GatewayAPI {
  /// `sessionPersistence` of a rule.
  public struct Session: Hashable, Sendable {
    /// The session's name. If nil, the proxy generates one.
    public var name: String?
    public var isHeader: Bool
    public var absoluteTimeout: Duration?
    public var idleTimeout: Duration?
    public var isPermanent: Bool
    /// The cookie's path. If nil, it is the longest path prefix that the rule's matches share.
    public var cookiePath: String?
  }
}

extension GatewayAPI.Session: FieldDecodable {
  private enum Kind: String, CaseIterable {
    case cookie = "Cookie"
    case header = "Header"
  }
  private enum Lifetime: String, CaseIterable {
    case permanent = "Permanent"
    case session = "Session"
  }

  /// Decodes `cookie` and `header`, which replace `sessionName` and `cookieConfig` in newer Gateway API versions.
  private struct Cookie: FieldDecodable {
    let name: String?
    let path: String
    let lifetime: Lifetime?
    init(_ fields: inout Fields) {
      name = fields.text("name")
      path = fields.text("path") ?? "/"
      lifetime = fields.name("lifetimeType")
      if !path.hasPrefix("/") || path.utf8.count > 1024
        || !path.utf8.allSatisfy({ (ASCII.exclamationMark...ASCII.tilde).contains($0) && $0 != ASCII.semicolon })
      {
        fields.error("path", "'\(path.prefix(80))' is not the path of a cookie")
      }
    }
  }

  init(_ fields: inout Fields) {
    let cookie: Cookie? = fields.object("cookie")
    let header: String? = fields.object("header") { $0.requiredString("name") }
    let sessionName = fields.text("sessionName")
    name = cookie?.name ?? header ?? sessionName
    cookiePath = cookie?.path
    isHeader = fields.name("type") as Kind? == .header
    absoluteTimeout = fields.duration("absoluteTimeout", min: .seconds(1))
    idleTimeout = fields.duration("idleTimeout", min: .seconds(1))
    let isConfigPermanent: Bool? = fields.object("cookieConfig") { $0.name("lifetimeType") == Lifetime.permanent }
    isPermanent = cookie?.lifetime.map { $0 == .permanent } ?? isConfigPermanent ?? false
    if let name, name.utf8.count > 128 || !NameForm.isFieldName(name) {
      let field = if name == sessionName { "sessionName" } else if isHeader { "header" } else { "cookie" }
      fields.error(field, "'\(name.prefix(40))' is not a name of at most 128 letters, digits and -._~!#$%&'*+^`|")
    }
    if isConfigPermanent != nil && isHeader { fields.error("cookieConfig", "cookieConfig can only be set with type Cookie") }
    if cookie != nil && isHeader { fields.error("cookie", "cookie must be nil if type is not Cookie") }
    if header != nil && !isHeader { fields.error("header", "header must be nil if type is not Header") }
    if isPermanent && absoluteTimeout == nil && !fields.report.hasErrors {
      fields.error("absoluteTimeout", "absoluteTimeout must be specified when cookie lifetimeType is Permanent")
    }
  }
}
