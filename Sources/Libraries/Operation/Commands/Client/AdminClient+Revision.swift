import AdminProtocol
import MeshObjects
import Primitives

extension AdminClient {
  /// The most consecutive write conflicts to retry. Each costs a few milliseconds.
  private static let conflictsMax: Int = 100

  /// Runs a read-modify-write change, and retries it if the configuration was changed in between.
  ///
  /// - Parameter change: reads what it needs, and sends its request with this `expectedRevision`.
  func atOneRevision<Answer>(_ change: (_ revision: UInt64) throws -> Answer) async throws -> Answer {
    for _ in 0..<Self.conflictsMax {
      do { return try change(call(AdminAPI.status).revision) } catch let failure as AdminFailure where failure.code == .conflict
      {
        // This node may not have the other change yet.
        try await Task.sleep(for: .milliseconds(Int.random(in: 10...50)))
      }
    }
    throw CommandFailure("others keep changing the configuration, so this change was not made; try again")
  }

  /// Applies the sources. With a `revision`, the node refuses them if the configuration has changed since.
  @discardableResult
  func apply(
    _ sources: [ConfigSource], in namespace: String = "default", at revision: UInt64? = nil, isDryRun: Bool = false,
    waits: Bool = true, within timeout: Duration = .seconds(10)
  ) throws -> ApplyReport {
    var request = ApplyRequest(
      sources: sources, dryRun: isDryRun, wait: waits, timeoutMilliseconds: Int(timeout.inMilliseconds), namespace: namespace)
    request.expectedRevision = revision
    return try call(AdminAPI.apply, request, timeout: timeout + .seconds(5))
  }
}
