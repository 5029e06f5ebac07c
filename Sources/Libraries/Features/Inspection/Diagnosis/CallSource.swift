import Telemetry

/// A caller and the service that it calls.
public struct CallPair: Hashable, Sendable, Codable {
  public var caller: CallParty
  public var called: CallParty
}

/// The network path from one node to another.
public struct NodeLink: Hashable, Sendable, Codable {
  public var from: String
  public var to: String

  var reversed: NodeLink { NodeLink(from: to, to: from) }
}

/// The dimensions by which calls are grouped, besides their result. An empty string means unknown.
public struct CallSource: Hashable, Sendable, Codable {
  public var caller: CallParty
  /// The called service; `nowhere` in a row that aggregates all other calls between two nodes.
  public var called: CallParty
  public var version: String
  public var fromNode: String
  public var toNode: String
  public var replica: String
  public var route: String
  public var path: String
  /// Whether the call was counted on the server's node rather than on the caller's.
  public var isReceived: Bool

  public init(_ call: ServiceCall, _ way: CallPath = CallPath(), isReceived: Bool = false) {
    caller = call.caller
    called = call.called
    version = call.version
    fromNode = way.fromNode
    toNode = way.toNode
    replica = way.replica
    route = way.route
    path = way.path
    self.isReceived = isReceived
  }

  public var pair: CallPair { CallPair(caller: caller, called: called) }

  /// Nil within one node, and where an end is not in the mesh.
  public var link: NodeLink? {
    fromNode.isEmpty || toNode.isEmpty || fromNode == toNode ? nil : NodeLink(from: fromNode, to: toNode)
  }

  /// `namespace/name@node`; nil where the endpoint is no workload.
  public var workload: String? { replica.isEmpty || toNode.isEmpty ? nil : "\(called.namespace)/\(replica)@\(toNode)" }

  /// Whether this is the aggregate of all a gateway's requests, which are also counted under other sources.
  var isAtGateway: Bool { caller.kind == .gateway && caller == called }

  var withoutWay: CallSource { CallSource(ServiceCall(caller, to: called), isReceived: isReceived) }

  var onlyNodes: CallSource {
    var source = CallSource(ServiceCall(.nowhere, to: .nowhere))
    source.fromNode = fromNode
    source.toNode = toNode
    return source
  }
}
