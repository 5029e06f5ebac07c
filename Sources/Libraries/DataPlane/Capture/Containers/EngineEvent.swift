/// A line of the engine's `GET /events`.
public struct EngineEvent: Decodable, Sendable {
  private enum CodingKeys: String, CodingKey { case action = "Action", actor = "Actor", nanoseconds = "timeNano" }

  private struct Actor: Decodable {
    private enum CodingKeys: String, CodingKey { case attributes = "Attributes" }

    let attributes: [String: String]?
  }

  private let action: String?
  private let actor: Actor?
  private let nanoseconds: UInt64?

  public var isSignal: Bool { action == "kill" }

  /// Whether this event is a signal that stops the container.
  ///
  /// - Parameter milliseconds: when the container's process was first seen, since 1970. An older event may be about its previous process.
  public func stops(_ container: EngineContainer, knownSince milliseconds: UInt64) -> Bool {
    guard let nanoseconds, nanoseconds / 1_000_000 >= milliseconds else { return false }
    guard isSignal, actor?.attributes?["name"] == container.name else { return false }
    return actor?.attributes?["signal"].flatMap { Int32($0) }.map(container.isStopped(by:)) == true
  }
}
