/// `mesh-node actors`.
public struct ActorsInfo: Codable, Sendable, Hashable {
  public var actors: [ActorInfo]
  public var missing: [MissingNode]

  public init(actors: [ActorInfo], missing: [MissingNode]) {
    self.actors = actors
    self.missing = missing
  }
}

/// One actor of one node, with the calls that other nodes have made to it since the node's process started.
public struct ActorInfo: Codable, Sendable, Hashable {
  public var node: String
  public var actor: String
  /// The control role that the actor serves, while a leader confirms it.
  public var role: String?
  public var total: ActorCalls
  /// The functions that have been called, by name.
  public var functions: [String: ActorCalls]

  public init(node: String, actor: String, role: String? = nil, total: ActorCalls, functions: [String: ActorCalls]) {
    self.node = node
    self.actor = actor
    self.role = role
    self.total = total
    self.functions = functions
  }
}

public struct ActorCalls: Codable, Sendable, Hashable {
  public var calls: UInt64
  public var failures: UInt64
  /// The number of calls by result: `ok`, or the code of the error.
  public var results: [String: UInt64]
  /// The time from a call's arrival to its reply. Nil without calls.
  public var meanMilliseconds: Double?

  public init(calls: UInt64, failures: UInt64, results: [String: UInt64], meanMilliseconds: Double? = nil) {
    self.calls = calls
    self.failures = failures
    self.results = results
    self.meanMilliseconds = meanMilliseconds
  }
}
