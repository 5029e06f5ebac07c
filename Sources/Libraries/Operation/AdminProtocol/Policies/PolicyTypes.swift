import Inspection
import MeshObjects

/// A node that was asked for its record of calls.
public struct RecordingNode: Codable, Sendable, Hashable {
  public var name: String
  /// When the node began recording calls, in UTC; nil if its record is missing.
  public var since: String?
  /// Why its record is missing.
  public var problem: String?
  /// The number of calls that were not recorded because the node's record was full.
  public var missed: UInt64

  public init(name: String, since: String? = nil, problem: String? = nil, missed: UInt64) {
    self.name = name
    self.since = since
    self.problem = problem
    self.missed = missed
  }
}

/// The response to `mesh-node policy suggest`.
public struct SuggestionAnswer: Codable, Sendable, Hashable {
  /// YAML for `apply`.
  public var text: String
  public var policies: [PolicySuggestion.Policy]
  public var nodes: [RecordingNode]
  /// The shared service accounts that the policies allow.
  public var sharedAccounts: [SharedAccount]
  /// The calls made before their callers joined the mesh, which the policies do not allow.
  public var earlier: [PolicyCheckAnswer.Line]

  public init(
    text: String, policies: [PolicySuggestion.Policy], nodes: [RecordingNode], sharedAccounts: [SharedAccount],
    earlier: [PolicyCheckAnswer.Line]
  ) {
    self.text = text
    self.policies = policies
    self.nodes = nodes
    self.sharedAccounts = sharedAccounts
    self.earlier = earlier
  }
}

/// The request of `mesh-node policy check`.
public struct PolicyCheckRequest: Codable, Sendable, Hashable {
  public var sources: [ConfigSource]
  /// The namespace of objects that name none.
  public var namespace: String

  public init(sources: [ConfigSource], namespace: String) {
    self.sources = sources
    self.namespace = namespace
  }
}

/// The decisions that the policies would have made on the recorded calls.
public struct PolicyCheckAnswer: Codable, Sendable, Hashable {
  /// The calls evaluated: those to current workloads that no policy refused.
  public var calls: UInt64 = 0
  /// The calls that would be refused; equal calls share one line.
  public var refused: [Line] = []
  /// The calls whose decision depends on attributes that the record lacks.
  public var open: [Line] = []
  /// Calls from before their callers were attached, which would be refused, and are counted nowhere else; nil without any.
  public var earlier: [Line]?
  public var nodes: [RecordingNode]
  /// The shared service accounts among the allowed callers; nil in the report of a change.
  public var sharedAccounts: [SharedAccount]?

  public init(
    calls: UInt64 = 0, refused: [Line] = [], open: [Line] = [], earlier: [Line]? = nil, nodes: [RecordingNode],
    sharedAccounts: [SharedAccount]? = nil
  ) {
    self.calls = calls
    self.refused = refused
    self.open = open
    self.earlier = earlier
    self.nodes = nodes
    self.sharedAccounts = sharedAccounts
  }

  public struct Line: Codable, Sendable, Hashable {
    /// SPIFFE id; empty: without identity.
    public var caller: String
    public var namespace: String
    public var workload: String
    public var port: UInt16
    /// http, grpc or tcp.
    public var `protocol`: String
    public var method: String
    public var path: String
    public var host: String
    public var count: UInt64
    /// The deciding policy, or what would have to change for the call to be allowed.
    public var reason: String
    /// The time of the latest call, in milliseconds since 1970.
    public var last: UInt64
    /// The addresses of callers without an identity, where all are known.
    public var sources: [String]?

    public init(
      caller: String, namespace: String, workload: String, port: UInt16, protocol: String, method: String, path: String,
      host: String, count: UInt64, reason: String, last: UInt64, sources: [String]? = nil
    ) {
      self.caller = caller
      self.namespace = namespace
      self.workload = workload
      self.port = port
      self.protocol = `protocol`
      self.method = method
      self.path = path
      self.host = host
      self.count = count
      self.reason = reason
      self.last = last
      self.sources = sources
    }
  }
}
