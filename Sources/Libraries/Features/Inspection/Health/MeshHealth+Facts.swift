import Problems
import Traffic

extension MeshHealth {
  /// Facts that the calls do not show.
  public struct Facts: Sendable, Codable {
    public struct Node: Sendable, Codable {
      public var name: String
      public var isVoter: Bool
      /// When the node died, in milliseconds since 1970; nil if it is not dead.
      public var deadSince: UInt64?
      /// The ids of the services whose last endpoint was on this node.
      public var orphans: [String] = []
      /// Why the node's metrics are missing.
      public var silence: String?

      public init(_ name: String, isVoter: Bool, deadSince: UInt64? = nil, orphans: [String] = [], silence: String? = nil) {
        self.name = name
        self.isVoter = isVoter
        self.deadSince = deadSince
        self.orphans = orphans
        self.silence = silence
      }
    }
    /// A destination of a route that does not exist.
    public struct MissingDestination: Hashable, Sendable, Codable {
      /// The id of the service that the route is for.
      public var service: String
      /// Such as `subset v9` or a host.
      public var destination: String
      /// Such as `VirtualService default/reviews`.
      public var object: String
      public var percent: Int

      public init(service: String, destination: String, object: String, percent: Int) {
        self.service = service
        self.destination = destination
        self.object = object
        self.percent = percent
      }
    }
    public struct EjectedEndpoint: Hashable, Sendable, Codable {
      public var service: String
      public var address: String
      /// Tells instances at the same loopback address apart. Nil outside the mesh.
      public var node: String?

      var name: String { node.map { "\(address) on \($0)" } ?? address }

      public init(service: String, address: String, node: String? = nil) {
        self.node = node
        self.service = service
        self.address = address
      }
    }
    /// A subset that a route sends requests to, and whose last endpoint was on a node that cannot be reached.
    public struct StrandedSubset: Hashable, Sendable, Codable {
      public var service: String
      public var subset: String
      public var node: String

      public init(service: String, subset: String, node: String) {
        self.service = service
        self.subset = subset
        self.node = node
      }
    }
    public struct Isolation: Sendable, Codable {
      public var cause: String
      public var remedy: String

      public init(cause: String, remedy: String) {
        self.cause = cause
        self.remedy = remedy
      }
    }
    public struct Promotion: Sendable, Codable {
      public var version: String
      public var time: UInt64

      public init(version: String, time: UInt64) {
        self.version = version
        self.time = time
      }
    }
    public struct OpenGuard: Sendable, Codable {
      /// Such as `EnvoyFilter istio-system/login`.
      public var object: String
      public var reason: String

      public init(object: String, reason: String) {
        self.object = object
        self.reason = reason
      }
    }
    public struct ClosedGateway: Sendable, Codable {
      public var object: String
      public var reason: String
      public var remedy: String
      /// The dead nodes that would otherwise serve it.
      public var deadNodes: [String]

      public init(object: String, reason: String, remedy: String, deadNodes: [String]) {
        self.object = object
        self.reason = reason
        self.remedy = remedy
        self.deadNodes = deadNodes
      }
    }
    /// A problem that nodes have reported, or that concerns their hosts.
    public struct HostProblem: Hashable, Sendable, Codable {
      public var nodes: [String]
      public var problem: Problem
      /// In milliseconds, where it is known how long it has lasted.
      public var age: UInt64?
      public var isReportedByNode: Bool = false

      public init(_ problem: Problem, at nodes: [String], age: UInt64? = nil) {
        self.age = age
        self.problem = problem
        self.nodes = nodes
      }
    }

    public var now: UInt64
    public var nodes: [Node] = []
    public var hostProblems: [HostProblem] = []
    /// Whether too few Raft voters are alive to form a quorum.
    public var isQuorumLost = false
    /// Set while a new cluster waits for voters that have never run.
    public var waitForFounders: String?
    /// Set while the node that evaluates health has no contact with any other.
    public var isolation: Isolation?
    public var links = LinkStates()
    public var hasRefusedVoters: Bool = false
    /// Voters that are not among `nodes`, because they were stopped or have not been seen.
    public var absentVoters: [String] = []
    public var missing: [MissingDestination] = []
    public var stranded: [StrandedSubset] = []
    /// For each ejected endpoint, the nodes that have ejected it.
    public var ejected: [EjectedEndpoint: [String]] = [:]
    /// The ejected endpoints that are workloads, as `api-3 on n2`.
    public var ejectedReplicas: [EjectedEndpoint: String] = [:]
    /// The node that has each address.
    public var addresses: [String: String] = [:]
    /// When each live node last came up, in milliseconds since 1970.
    public var aliveSince: [String: UInt64] = [:]
    /// By node, the ids of the services whose last workload there has stopped lately.
    public var stoppedServices: [String: [String]] = [:]
    /// By the id of a service, the dead nodes on which it has endpoints.
    public var deadHosts: [String: [String]] = [:]
    /// For each service id, the drained nodes on which the service has endpoints.
    public var drainedHosts: [String: [String]] = [:]
    /// Stored objects that are meant to restrict access and do not.
    public var openGuards: [OpenGuard] = []
    public var closedGateways: [ClosedGateway] = []
    /// The namespaces of the services that `discoverySelectors` leave out, by host.
    public var undiscoveredHosts: [String: String] = [:]
    public var breakdown = CallBreakdown()
    /// What the nodes have kept of a sample of the requests that failed or were slow.
    public var failedRequests: [SeenRequest] = []
    /// The replicas in `breakdown` that their running nodes have withdrawn, as `namespace/name@node`.
    public var goneReplicas: Set<String> = []
    /// By service id, the nodes on which a workload without a port keeps crashing.
    public var crashingClients: [String: [String]] = [:]
    /// By the id of a service, its replicas that fail their health checks, as `api-3 on n2`.
    public var unhealthyReplicas: [String: [String]] = [:]
    /// By service id, the replicas that have repeatedly failed their health checks, whatever their current state.
    public var flappingReplicas: [String: [String]] = [:]
    public var crashedReplicas: [String: [String]] = [:]
    /// For each service that is missing some endpoints, the nodes that it runs on, keyed by service id.
    public var hosts: [String: [String]] = [:]
    /// The ids of the services whose workloads have all just started.
    public var youngServices: Set<String> = []
    /// The selectors of the Services that have no endpoint, by id.
    public var emptySelectors: [String: String] = [:]
    /// The latest release of each service, if that was promoted.
    public var promotions: [String: Promotion] = [:]
    /// When the running trial began, in milliseconds since 1970.
    public var trialBegan: UInt64?
    public var refusals: [RecentRefusal] = []
    /// Oldest first.
    public var changes: [Change] = []
    /// When the problems of the previous evaluation began. A problem without a known start keeps the start that it had there.
    private(set) var earlierStarts: [String: UInt64] = [:]

    public init(now: UInt64) { self.now = now }

    public mutating func follow(_ previous: [MeshProblem]) {
      earlierStarts = Dictionary(previous.flatMap { [$0] + $0.consequences }.map { ($0.key, $0.since) }) { first, _ in first }
    }
  }
}
