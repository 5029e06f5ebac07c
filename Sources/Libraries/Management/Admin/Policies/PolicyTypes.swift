import Inspection
import MeshObjects

/// A node that was asked for its record of calls.
public struct RecordingNode: Codable, Sendable, Hashable {
  public var name: String
  /// Since when it has written calls down, in UTC; nil when its record is missing.
  public var since: String?
  /// Why its record is missing.
  public var problem: String?
  /// Calls that had no room in its record.
  public var missed: UInt64
}

/// The response to `mesh-node policy suggest`.
public struct SuggestionAnswer: Codable, Sendable, Hashable {
  /// YAML for `apply`.
  public var text: String
  public var policies: [PolicySuggestion.Policy]
  public var nodes: [RecordingNode]
  /// The shared accounts that the policies admit; nil from nodes that do not look.
  public var sharedAccounts: [SharedAccount]?
  /// The calls from before their callers were attached, which the policies do not admit; nil from nodes that do not look.
  public var earlier: [PolicyCheckAnswer.Line]?
}

/// `mesh-node policy check`'s question.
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
  /// Calls that were looked at: those to workloads of now that no policy has refused.
  public var calls: UInt64 = 0
  /// The calls that would be refused; equal calls share one line.
  public var refused: [Line] = []
  /// The calls whose decision depends on attributes that the record lacks.
  public var open: [Line] = []
  /// Calls from before their callers were attached, which would be refused, and are counted nowhere else; nil without any.
  public var earlier: [Line]?
  public var nodes: [RecordingNode]
  /// The shared accounts among the admitted callers; nil from nodes that do not look.
  public var sharedAccounts: [SharedAccount]?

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
    /// The policy, or what would have to be different.
    public var reason: String
    /// Of the latest of these calls, in milliseconds since 1970; nil from nodes that do not say.
    public var last: UInt64?
    /// The addresses of callers without an identity, where all are known.
    public var sources: [String]?
  }
}
