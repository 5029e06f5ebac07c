import JOSE
import Primitives

/// The claims of a UserInfo response that the ID token lacks (OpenID Connect Core 1.0, 5.3.2).
public struct UserInfo: Sendable, Hashable {
  /// A JSON object; empty without such claims.
  let text: [UInt8]

  /// Claims about a token's validity, which are therefore accepted only from the ID token.
  private static let ofTokens: Set<String> = ["iss", "aud", "azp", "exp", "iat", "nbf", "nonce", "acr", "amr", "auth_time"]

  public var isEmpty: Bool { text.isEmpty }

  init(text: [UInt8]) { self.text = text }

  public init(parsing body: [UInt8], beside token: JSONWebToken) throws(LoginFailure) {
    guard case .object(let all)? = try? JSONValue(parsing: body, limits: ProviderTokens.limits) else {
      throw .misconfigured("its response is no JSON; switch off the signing of UserInfo for this client")
    }
    guard all["sub"]?.string == token.subject else { throw .misconfigured("it names another user than the ID token") }
    var added: [String: JSONValue] = all.filter { token.claims[$0.key] == nil && !Self.ofTokens.contains($0.key) }
    if let address = token.claims["email"], address != all["email"] { added["email_verified"] = nil }
    text = added.isEmpty ? [] : JSONValue.object(added).text
  }

  func added(to claims: JSONValue) -> JSONValue {
    guard case .object(let own) = claims, case .object(let more)? = try? JSONValue(parsing: text, limits: ProviderTokens.limits)
    else { return claims }
    return .object(own.merging(more) { first, _ in first })
  }
}
