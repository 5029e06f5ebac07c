import Glibc
import Primitives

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
  /// It waits for the workloads of the previous process, and accepts no connection yet.
  public var resuming: Bool
}

extension AdminRoutes {
  func reload(_ request: ReloadRequest) async throws -> ReloadReply {
    let seconds = request.drainSeconds ?? ReloadLimits.drain.inSeconds
    guard (0...ReloadLimits.drainMax.inSeconds).contains(seconds) else {
      throw AdminFailure(code: .invalid, message: "the drain time of a reload is between 0s and 24h")
    }
    return ReloadReply(previousProcess: getpid(), process: try await node.prepareReload(drain: .seconds(seconds)))
  }

  func process() async -> NodeProcessInfo { NodeProcessInfo(process: getpid(), resuming: await node.isResuming) }
}
