/// A limit at which the node has recently refused or ended calls.
public struct ShortageReport: Sendable, Equatable {
  public enum Limit: Sendable, Equatable {
    case connections(Int)
    case connectionsPerSource(Int, address: String)
    case files, memory
  }

  public let limit: Limit
  /// The service that holds the most, as `namespace/name`.
  public let service: String?
  /// Clients without a call hold the most.
  public let isOfWaitingClients: Bool
}
