import MeshObjects

/// One row of `mesh-node history`.
public struct RevisionInfo: Codable, Sendable, Hashable {
  public var revision: UInt64
  /// The revision before; `rollback` to it undoes this one.
  public var previous: UInt64
  public var author: String
  public var changes: [Change]
  /// Nil unless a node that has seen the change still runs.
  public var time: String?

  public init(revision: UInt64, previous: UInt64, author: String, changes: [Change], time: String? = nil) {
    self.revision = revision
    self.previous = previous
    self.author = author
    self.changes = changes
    self.time = time
  }

  public struct Change: Codable, Sendable, Hashable {
    /// created, configured or deleted.
    public var action: String
    public var kind: String
    public var namespace: String
    public var name: String

    public init(action: String, kind: String, namespace: String, name: String) {
      self.action = action
      self.kind = kind
      self.namespace = namespace
      self.name = name
    }
  }
}

/// One line of a watch, as the Kubernetes API says it.
public struct ObjectEvent: Codable, Sendable, Hashable {
  public enum Kind: String, Codable, Sendable, Hashable {
    case added = "ADDED"
    case modified = "MODIFIED"
    case deleted = "DELETED"
  }
  public var type: Kind
  /// The current object, or its last version if it was deleted.
  public var object: StoredObjectInfo

  public init(type: Kind, object: StoredObjectInfo) {
    self.type = type
    self.object = object
  }
}

public struct RollbackRequest: Codable, Sendable {
  public var revision: UInt64
  public var dryRun: Bool
  public var wait: Bool
  public var timeoutMilliseconds: Int
  public init(revision: UInt64, dryRun: Bool, wait: Bool, timeoutMilliseconds: Int) {
    self.revision = revision
    self.dryRun = dryRun
    self.wait = wait
    self.timeoutMilliseconds = timeoutMilliseconds
  }
}

/// The live configuration and the related runtime state, for `mesh-node analyze`.
public struct LiveConfiguration: Codable, Sendable {
  /// Every object, as YAML documents.
  public var objects: String
  /// Registered workloads as Pods, and the Services that they imply.
  public var registry: String
  public var isolatesTenants: Bool
  /// Certificate problems in Secrets, by `namespace/name`, reported here because `objects` omits Secret values.
  public var credentialProblems: [String: String]
  /// The reachable application ports on this host, or on all hosts.
  public var reachablePorts: [ReachablePort]
  public var sharedAccounts: [SharedAccount]
  /// The nodes that did not report their ports.
  public var missing: [MissingNode]
  /// Findings on objects that exceed a team's namespace or that this node ignores.
  public var teamFindings: [Finding]
  public var guardFacts: LiveGuardFacts
  /// Findings on configuration that this node's compiler skipped.
  public var compilerFindings: [Finding]
  /// Nil while the node has no snapshot.
  public var domain: String?

  public init(
    objects: String, registry: String, isolatesTenants: Bool, credentialProblems: [String: String],
    reachablePorts: [ReachablePort] = [], sharedAccounts: [SharedAccount] = [], missing: [MissingNode] = [],
    teamFindings: [Finding], guardFacts: LiveGuardFacts, compilerFindings: [Finding], domain: String? = nil
  ) {
    self.objects = objects
    self.registry = registry
    self.isolatesTenants = isolatesTenants
    self.credentialProblems = credentialProblems
    self.reachablePorts = reachablePorts
    self.sharedAccounts = sharedAccounts
    self.missing = missing
    self.teamFindings = teamFindings
    self.guardFacts = guardFacts
    self.compilerFindings = compilerFindings
    self.domain = domain
  }
}

/// `mesh-node describe`.
public struct DescriptionInfo: Codable, Sendable, Hashable {
  public var sections: [Section]

  public init(sections: [Section]) {
    self.sections = sections
  }

  public struct Section: Codable, Sendable, Hashable {
    public var title: String
    public var lines: [String]
    public init(_ title: String, _ lines: [String]) {
      self.title = title
      self.lines = lines
    }
  }
}

public struct ApplyRequest: Codable, Sendable {
  public var sources: [ConfigSource]
  public var dryRun: Bool
  /// Whether warnings also cause the change to be rejected.
  public var strict: Bool
  /// Wait until every live node serves the revision.
  public var wait: Bool
  public var timeoutMilliseconds: Int
  /// Namespace of objects that name none.
  public var namespace: String
  /// Whether to reject objects that specify another namespace.
  public var namespaceIsFixed: Bool?
  /// Refuse the change if the configuration is at another revision.
  public var expectedRevision: UInt64?
  public init(
    sources: [ConfigSource], dryRun: Bool, strict: Bool = false, wait: Bool, timeoutMilliseconds: Int, namespace: String,
    namespaceIsFixed: Bool = false
  ) {
    self.namespaceIsFixed = namespaceIsFixed
    self.sources = sources
    self.dryRun = dryRun
    self.strict = strict
    self.wait = wait
    self.timeoutMilliseconds = timeoutMilliseconds
    self.namespace = namespace
  }
}

public struct DeleteRequest: Codable, Sendable {
  /// Objects to delete, as `kind/name`, in `namespace`.
  public var objects: [String]
  /// Files whose objects are all deleted, as an alternative to `objects`.
  public var sources: [ConfigSource]
  public var namespace: String
  /// Whether to reject objects in `sources` that specify another namespace.
  public var namespaceIsFixed: Bool?
  public var dryRun: Bool
  /// Whether to skip objects that do not exist.
  public var ignoreNotFound: Bool
  public var wait: Bool
  public var timeoutMilliseconds: Int
  /// Refuse the change if the configuration is at another revision.
  public var expectedRevision: UInt64?
  public init(
    objects: [String], sources: [ConfigSource], namespace: String, namespaceIsFixed: Bool = false, dryRun: Bool = false,
    ignoreNotFound: Bool = false, wait: Bool, timeoutMilliseconds: Int
  ) {
    self.namespaceIsFixed = namespaceIsFixed
    self.dryRun = dryRun
    self.ignoreNotFound = ignoreNotFound
    self.objects = objects
    self.sources = sources
    self.namespace = namespace
    self.wait = wait
    self.timeoutMilliseconds = timeoutMilliseconds
  }
}

public struct FindingInfo: Codable, Sendable, Hashable {
  /// error, warning or info.
  public var level: String
  /// Istio's analyzer code, or one of ours (`MESH…`).
  public var code: String
  public var file: String
  public var line: Int
  public var column: Int
  public var field: String
  public var message: String
  public var hint: String?
  /// The Gateway or ListenerSet that loses a listener by the change, as `Kind namespace/name`.
  public var displaced: String?

  public init(
    level: String, code: String, file: String, line: Int, column: Int, field: String, message: String, hint: String? = nil,
    displaced: String? = nil
  ) {
    self.level = level
    self.code = code
    self.file = file
    self.line = line
    self.column = column
    self.field = field
    self.message = message
    self.hint = hint
    self.displaced = displaced
  }

  /// Whether the finding reports a skipped document, which the list of changes already shows.
  public var isOfSkipped: Bool { code == Finding.Code.skipped }
}

public struct StoredObjectInfo: Codable, Sendable, Hashable {
  public var kind: String
  public var apiVersion: String
  public var namespace: String
  public var name: String
  public var labels: [String: String]
  /// Raft index of the first accepted write.
  public var creationIndex: UInt64
  /// Raft index of the last write.
  public var resourceVersion: UInt64
  /// The whole object as YAML.
  public var yaml: String
  /// The whole object as JSON text.
  public var json: String
  public var enforced: Bool
  /// Virtual addresses that the mesh gave to a ServiceEntry's hosts.
  public var addresses: [String]?
  /// `metadata.generation`; nil for kinds without one.
  public var generation: Int?

  public init(
    kind: String, apiVersion: String, namespace: String, name: String, labels: [String: String], creationIndex: UInt64,
    resourceVersion: UInt64, yaml: String, json: String, enforced: Bool, addresses: [String]? = nil, generation: Int? = nil
  ) {
    self.kind = kind
    self.apiVersion = apiVersion
    self.namespace = namespace
    self.name = name
    self.labels = labels
    self.creationIndex = creationIndex
    self.resourceVersion = resourceVersion
    self.yaml = yaml
    self.json = json
    self.enforced = enforced
    self.addresses = addresses
    self.generation = generation
  }
}

/// The form in which the client will show objects. The other forms are not made.
public enum ObjectForm: String, Sendable {
  case row, yaml, json
  /// A table row that includes the virtual addresses allocated by the mesh.
  case wide
  /// JSON plus the creation time, from which the client fills the kind-specific table columns.
  case columns
}
