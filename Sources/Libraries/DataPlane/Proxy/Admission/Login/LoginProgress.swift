import HTTPCodec
import Networking
import SnapshotModel
import Traffic

/// A request's login progress. The login step restarts after each pause, and finds its earlier results here.
final class LoginProgress {
  /// The policy whose login the request has passed.
  var policy: String?
  /// The login cookies, which have been removed from the request's headers.
  var cookies = RequestCookies()
  /// The reserved headers that the client sent and that no login has removed or replaced yet.
  var reservedHeaders: [GatewayLogins.ReservedHeader] = []
  var isCallback: Bool = false
  var hasWaitedForKey: Bool = false
  var isPasswordRight: Bool = false
  var refreshFailure: LoginFailure?
  var refreshed: WorkerLogins.OpenedSession?
  /// The user and the API client that the request has authenticated as, each with the credential that the policy had then.
  var user: (name: String, hash: String?)?
  var client: (name: String, key: [UInt8]?)?
  var issuer: String?
  /// Set where the user has a session.
  var logoutPath: String?

  /// Whether the credentials that the request presented also satisfy a later version of the policy.
  func holds(for login: Login) -> Bool {
    if let passwords = login.passwords {
      guard let user, passwords.hashes[user.name] == user.hash else { return false }
    }
    if let apiKeys = login.apiKeys {
      guard let client, apiKeys.keys[client.name] == client.key else { return false }
    }
    return login.oidc == nil || login.oidc?.issuer == issuer
  }
}

/// A pending query to the node's `LoginService`, on which a request waits.
struct LoginWait {
  let login: Login
  let question: LoginQuestion
  /// Runs on the request's worker, unless the request has ended.
  let verdict: (LoginAnswer) -> AuthorizerVerdict
  let client = LoginClient()

  var bodyTerms: ExternalAuthorizer.Body? {
    guard case .dashboard(let request) = question, request.method == "POST" else { return nil }
    return ExternalAuthorizer.Body(bytesMax: LoginLimits.dashboardBodyBytesMax)
  }

  /// - Parameter then: is called in a later turn of the worker's loop.
  func send(body: CheckedBody?, from worker: Worker, then: @escaping (LoginAnswer) -> Void) {
    var asked: LoginQuestion = question
    if case .dashboard(var request) = question {
      request.body = body?.bytes ?? []
      asked = .dashboard(request)
    }
    let bound: LoopBound<(LoginAnswer) -> Void> = LoopBound(then, on: worker.loop)
    let answer: @Sendable (LoginAnswer) -> Void = { answer in bound.loop.post { bound.value(answer) } }
    guard let service = worker.loginCaches.facts.service else { return answer(.failed(.unavailable("the node is stopping"))) }
    service.ask(asked, for: login, by: client, then: answer)
  }
}

/// The gateway's own responses for one login. Each is counted.
struct LoginReplies {
  static let challengeDetails: String = "login_denied_no_credentials"

  let login: Login
  let caches: WorkerLogins

  func reply(
    _ event: WorkerLogins.Event, _ status: UInt16, _ text: String, _ details: String, headers: [(String, String)] = [],
    cookies: [String] = []
  ) -> Admission.Refusal {
    caches.count(event, of: login)
    var refusal = Admission.Refusal(
      answer: LocalReply(
        status: status, body: text.isEmpty ? "" : text + "\n", flags: [], details: "\(details)[\(login.policy)]"))
    let all: [(String, String)] = headers + cookies.map { ("set-cookie", $0) } + [("cache-control", "no-store")]
    refusal.fields = all.map { HeaderOperations.Field(name: Array($0.utf8), value: Array($1.utf8)) }
    refusal.refuser = .login(namespace: login.namespace)
    return refusal
  }

  func denial(_ text: String, headers: [(String, String)] = [], cookies: [String] = []) -> Admission.Refusal {
    reply(.refused, 401, text, "login_denied", headers: headers, cookies: cookies)
  }

  /// Challenges a client without credentials. Every login starts this way, so it is not a refusal for operators to look at.
  func challenge(_ text: String, headers: [(String, String)] = [], cookies: [String] = []) -> Admission.Refusal {
    reply(.refused, 401, text, Self.challengeDetails, headers: headers, cookies: cookies)
  }

  /// The response for a login misconfiguration that is detected only while handling this request.
  func defect(_ text: String, cookies: [String] = []) -> Admission.Refusal {
    reply(.failed, 500, "the login cannot work: \(text)", "login_unusable", cookies: cookies)
  }

  /// The response for a broken login. The reason may name Secrets and internal addresses, so only `status` shows it.
  var unusable: Admission.Refusal { defect("see mesh-node status at the gateway") }

  func refusal(for answer: LoginAnswer) -> Admission.Refusal {
    switch answer {
    case .failed(.refused(let reason)): denial("the login has failed: \(reason)")
    case .failed(.unavailable), .failed(.providerError):
      reply(.failed, 503, "the login is not available now; try again", "login_unavailable", headers: [("retry-after", "5")])
    default: unusable
    }
  }
}

extension Admission.Refusal {
  init(page: HTTPResponse) {
    self.init(answer: LocalReply(status: UInt16(clamping: page.status), body: "", flags: [], details: "dashboard"))
    body = page.body
    fields = page.headers.map { HeaderOperations.Field(name: Array($0.name.utf8), value: Array($0.value.utf8)) }
  }
}
