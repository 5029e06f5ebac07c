/// The body of `POST /v1/reload`.
public struct ReloadRequest: Codable, Sendable {
  /// How long the replaced process and all before it may serve their open connections; nil: until those end.
  public var drainSeconds: Double?
  public init(drainSeconds: Double?) { self.drainSeconds = drainSeconds }
}

/// The process that is replaced, and the one that replaces it.
public struct ReloadReply: Codable, Sendable {
  public var previousProcess: Int32
  public var process: Int32
  /// Always true. Without it, the command line of 0.6.0 says that the connections end in 15 minutes.
  private let keepsConnections: Bool?

  public init(previousProcess: Int32, process: Int32) {
    self.previousProcess = previousProcess
    self.process = process
    keepsConnections = true
  }
}

/// The process that answers on the admin socket.
public struct NodeProcessInfo: Codable, Sendable {
  public var process: Int32
  /// The process waits for the workloads of the previous one, and accepts no connection yet.
  public var resuming: Bool

  public init(process: Int32, resuming: Bool) {
    self.process = process
    self.resuming = resuming
  }
}

/// An earlier process of the node that still serves connections.
public struct ReplacedProcessInfo: Codable, Sendable, Hashable {
  public var process: Int32
  /// Nil, as are the connections, until the process has reported.
  public var version: String?
  public var ageSeconds: Double
  public var connections: Int?
  public var endsInSeconds: Double?

  public init(process: Int32, version: String? = nil, ageSeconds: Double, connections: Int? = nil, endsInSeconds: Double? = nil)
  {
    self.process = process
    self.version = version
    self.ageSeconds = ageSeconds
    self.connections = connections
    self.endsInSeconds = endsInSeconds
  }
}
