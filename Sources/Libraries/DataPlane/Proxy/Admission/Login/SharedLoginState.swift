import HTTPCodec
import Primitives
import SnapshotModel
import Synchronization
import Traffic

/// A login operation that worker threads must delegate to the `LoginService`.
public enum LoginQuestion: Sendable {
  /// Completes once the login service has the key for the login's cookies.
  case key
  case provider
  case code(String, verifier: String, nonce: String, callback: String)
  case refresh(LoginSession)
  /// Tells that a browser has come back from the provider with this error.
  case rejection(String)
  /// Logs the session out. The reply contains the provider's configuration, if it is known.
  case logout(LoginSession?)
  case password([UInt8], hash: String)
  case dashboard(HTTPRequest)
}

public enum LoginAnswer: Sendable {
  case done
  case provider(OpenIDProvider)
  /// A session, with its ID token if a new one was issued.
  case session(LoginSession, idToken: String?)
  case page(HTTPResponse)
  case failed(LoginFailure)
}

/// The client of a request that waits for a `LoginService`.
public final class LoginClient: Sendable {
  private let left: Atomic<Bool> = Atomic(false)

  public init() {}

  /// Whether the client has gone, so that the result is no longer needed.
  public var hasLeft: Bool { left.load(ordering: .relaxed) }

  public func leave() { left.store(true, ordering: .relaxed) }
}

public protocol LoginService: AnyObject, Sendable {
  /// - Parameter then: is called once, on any thread, within a bounded time.
  func ask(_ question: LoginQuestion, for login: Login, by client: LoginClient, then: @escaping @Sendable (LoginAnswer) -> Void)
}

/// What the workers of a node share about logins. They copy it when it has changed, so that a request takes no lock.
public final class SharedLoginState: Sendable {
  public struct Facts: Sendable {
    /// By `Login.keyName`.
    public var keys: [String: [UInt8]] = [:]
    /// The revoked logins, by policy.
    public var revoked: [String: RevokedLogins] = [:]
    /// What keeps logins from working, a sentence for each policy.
    public var problems: [String: String] = [:]
    /// Warnings about conditions that may break some logins.
    public var warnings: [String: String] = [:]
    public weak var service: (any LoginService)?
  }

  private let stored: Mutex<Facts> = Mutex(Facts())
  private let changes: Atomic<Int> = Atomic(0)

  var version: Int { changes.load(ordering: .acquiring) }
  public var facts: Facts { stored.withLock { $0 } }

  public func change(_ body: @Sendable (inout Facts) -> Void) {
    stored.withLock { body(&$0) }
    changes.wrappingAdd(1, ordering: .releasing)
  }

  public var problems: [String] { Self.sentences(facts.problems) }
  public var warnings: [String] { Self.sentences(facts.warnings) }

  private static func sentences(_ byPolicy: [String: String]) -> [String] {
    byPolicy.sorted { $0.key < $1.key }.map { "SecurityPolicy \($0.key): \($0.value)" }
  }
}

extension Login {
  /// The name of the policy's cookie key, which changes if the policy is deleted and recreated.
  public var keyName: String { "\(policy)@\(created)" }
}
