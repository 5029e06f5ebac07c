import Telemetry

/// A caller and the service that it calls.
public struct CallPair: Hashable, Sendable {
  public var caller: CallParty
  public var called: CallParty
}

/// The way from one node to another.
public struct NodeLink: Hashable, Sendable {
  public var from: String
  public var to: String

  public init(from: String, to: String) {
    self.from = from
    self.to = to
  }
}

/// All by which calls are told apart, besides their result. An empty text is unknown.
public struct CallSource: Hashable, Sendable {
  public var caller: CallParty
  /// `nowhere` in a row that sums up the remaining calls between two nodes.
  public var called: CallParty
  public var version: String
  public var fromNode: String
  public var toNode: String
  public var replica: String
  public var route: String
  public var path: String
  /// The node of the called workload has counted it, and not that of the caller.
  public var isReceived: Bool

  public init(_ call: ServiceCall, _ way: CallWay = CallWay(), isReceived: Bool = false) {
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

  /// It stands for all requests of a gateway, which other sources count too.
  var isAtGateway: Bool { caller.kind == .gateway && caller == called }

  var withoutWay: CallSource { CallSource(ServiceCall(caller, to: called), isReceived: isReceived) }

  var onlyNodes: CallSource {
    var source = CallSource(ServiceCall(.nowhere, to: .nowhere))
    source.fromNode = fromNode
    source.toNode = toNode
    return source
  }
}
