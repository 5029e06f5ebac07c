import Primitives

/// The HTML pages shown when a login cannot continue automatically.
public enum LoginPage {
  public static let headers: [(String, String)] = [
    ("content-type", "text/html; charset=utf-8"), ("referrer-policy", "no-referrer"),
    ("content-security-policy", "default-src 'none'; style-src 'unsafe-inline'"),
  ]
  /// The query at the logout path that shows the page after a logout.
  public static let endedQuery: String = "ended"

  /// - Parameter target: a path on this host, to which the page offers a link.
  public static func html(title: String, _ text: String, linkingTo target: String, as action: String = "Log in") -> String {
    let link: String = escaped(LoginAttempt.isLocal(target) ? target : "/")
    return """
      <!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>\(escaped(title))</title>
      <body style="font: 1.1rem/1.5 system-ui, sans-serif; max-width: 36rem; margin: 15vh auto; padding: 0 1rem">
      <h1>\(escaped(title))</h1><p>\(escaped(text))</p><p><a href="\(link)">\(action)</a></p></html>
      """
  }

  /// The page for a logged-in user whom the authorization policies deny.
  public static func refusal(of user: VerifiedClaims, logoutPath: String) -> String {
    let name = ["email", "preferred_username", "sub"].compactMap { user.claims[$0]?.string }.first ?? "an unknown user"
    return html(
      title: "Access denied", "You are logged in as \(name), and this account may not open this page.", linkingTo: logoutPath,
      as: "Log out")
  }

  private static func escaped(_ text: String) -> String {
    text.unicodeScalars.map { "<>&\"'".unicodeScalars.contains($0) ? "&#\($0.value);" : String($0) }.joined()
  }
}
