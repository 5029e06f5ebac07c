import HTTPCodec
import JOSE
import MeshObjects
import Primitives
import SnapshotModel

@testable import Proxy
@testable import Traffic

/// Any bytes as the cookies, the credentials and the query of a request. What the client has made up opens nothing.
func fuzzLoginRequest(_ bytes: [UInt8]) {
  var head = RequestHead()
  for name in ["cookie", "authorization", "accept"].compactMap({ HeaderName($0) }) { _ = head.headers.add(name, bytes) }
  _ = head.setTarget(path: [0x2F], query: bytes)
  let sealer = LoginCookies(policy: "default/login", OpenIDLogin(), key: [UInt8](repeating: 7, count: 32))
  let value = sealer.sessionValue(in: RequestCookies(of: head)) ?? bytes
  promise(sealer.open(value, as: .session, host: "a") == nil, "only sealed cookies open")
  let sealed = Array(sealer.seal(bytes, as: .attempt, host: "a").utf8)
  promise(sealer.open(sealed, as: .attempt, host: "a") == bytes, "a sealed value opens")
  promise(sealer.open(sealed, as: .session, host: "a") == nil, "a value has one purpose")
  promise(sealer.open(sealed, as: .attempt, host: "b") == nil, "a value has one domain")
  _ = (head.basicCredentials, head.formParameter("state"), head.mayBeRedirected(by: OpenIDLogin()))
  let places: [TokenRule.Location] = [.cookie([0x6B]), .query([0x6B]), .header(name: Array("authorization".utf8), prefix: [])]
  if let masked = head.masking([[0x6B]], in: head.target) {
    var logged = head
    promise(logged.setTarget(path: masked.path, query: masked.query), "a masked target is a target")
    promise(logged.formParameter("k") == "REDACTED", "a masked key is gone")
  }
  head.removeAPIKeys(in: places)
  promise(head.apiKey(in: places) == nil, "a removed key is gone")
  let target = LoginAttempt(challenge: "", ends: 0, origin: "", target: String(decoding: bytes, as: UTF8.self)).target
  promise(target.utf8.first == 0x2F && !target.utf8.starts(with: "//".utf8), "a login returns to its own host")
}

/// Any bytes as what providers, other nodes and `htpasswd` write.
func fuzzLoginDocuments(_ bytes: [UInt8]) {
  var oidc = OpenIDLogin()
  oidc.issuer = "https://id.test"
  if let provider = try? OpenIDProvider(parsing: bytes, for: oidc) {
    promise(provider.tokenEndpoint.isSecure && provider.keys.isSecure, "a provider with TLS sends nobody to a server without")
  }
  if let tokens = try? ProviderTokens(status: 200, body: bytes) {
    promise(HeaderBlock.isFieldValue(Array(tokens.accessToken.utf8).span), "a token can stand in a header")
    var session = LoginSession(id: LoginID(high: 1, low: 2))
    session.take(tokens, nil, for: oidc, at: 1 << 40)
    promise(session.ends == 0, "only an ID token makes a session")
  }
  // {"alg":"RS256"} and {"sub":"a"}
  if let token = try? JSONWebToken(parsing: Array("eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJhIn0.AA".utf8)) {
    for body in [bytes, Array(#"{"sub":"a","#.utf8) + bytes.dropFirst()] {
      guard let claims = (try? UserInfo(parsing: body, beside: token))?.added(to: token.claims) else { continue }
      promise(claims["sub"]?.string == "a" && claims["iss"] == nil, "UserInfo changes neither the user nor the issuer")
    }
  }
  if let session = LoginSession(bytes: bytes) {
    _ = session.claims
    promise(LoginSession(bytes: session.bytes) == session, "a session is read as it was written")
  }
  if let attempt = LoginAttempt(bytes: bytes) { promise(LoginAttempt(bytes: attempt.bytes) == attempt, "so is an attempt") }
  let revoked = RevokedLogins(bytes: bytes)
  promise(RevokedLogins(bytes: Array(revoked.messages.joined())) == revoked, "and so are logouts")
  promise(PasswordFile(bytes).hashes.keys.allSatisfy { !$0.isEmpty && !$0.utf8.contains(0x3A) }, "a user has a name")
}
