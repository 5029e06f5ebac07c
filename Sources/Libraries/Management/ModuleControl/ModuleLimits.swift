import Primitives

/// Bounds of fetching WebAssembly modules.
enum ModuleLimits {
  /// Bytes of a module, packed and unpacked (as in Istio). The largest in use have some 20 MB.
  static let bytes = 256 << 20
  /// The limits for manifests, tokens and pull Secrets. Registries take manifests of 4 MiB.
  static let document = JSONValue.Limits(bytes: 4 << 20, depth: 32, values: 50_000)
  /// The time for one request to an origin, which is enough for 20 MB at 3 Mbit/s.
  static let fetchTime: Duration = .seconds(60)
  /// The most redirects to follow, as in Go. Registries and release pages redirect to object stores.
  static let redirects = 10
  /// How often one load retries a busy origin, and the longest pause that it accepts. Requests wait 15 s for a module.
  static let busyRetries = 3
  static let busyPause: Duration = .seconds(4)
  /// The longest `Retry-After` that is obeyed between two loads.
  static let retryAfterSeconds: UInt64 = 3_600
  /// The bytes of a module in one remote call. Small parts let other calls on the link pass in between.
  static let partBytes = 512 << 10
  static let peerTime: Duration = .seconds(5)
  /// How long a node waits for a peer to fetch a module, and how often it polls that peer.
  static let peerWait: Duration = .seconds(60)
  static let peerPause: Duration = .milliseconds(200)
  /// The delay before a failed load is repeated.
  static let backoff = Backoff(from: .seconds(2), upTo: .seconds(60))
  /// How long the reading of a module's file is waited for.
  static let fileTime: Duration = .seconds(30)
  /// How long unused files stay for a rollback (Istio, `WASM_MODULE_EXPIRY`).
  static let unusedSeconds = 86_400
}
