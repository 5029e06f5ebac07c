/// The body of `POST /v1/reload`.
public struct ReloadRequest: Codable, Sendable {
  /// How long the replaced process may serve its open connections.
  public var drainSeconds: Double?
  public init(drainSeconds: Double?) { self.drainSeconds = drainSeconds }
}

/// The process that is replaced, and the one that replaces it.
public struct ReloadReply: Codable, Sendable {
  public var previousProcess: Int32
  public var process: Int32
}

/// The process that answers on the admin socket.
public struct NodeProcessInfo: Codable, Sendable {
  public var process: Int32
  /// The process waits for the workloads of the previous one, and accepts no connection yet.
  public var resuming: Bool
}
