import MeshObjects
import Primitives

/// Bounds of the Kubernetes API.
public enum KubernetesLimits {
  /// Bytes of a request body, as in Kubernetes.
  public static let bodyBytesMax = 3 << 20
  /// Bytes that a watcher may leave unread before it is closed: more than the initial events of the largest configuration.
  public static let watchBacklogBytesMax = 64 << 20
  /// A lost kubeconfig that nobody revokes ends then.
  public static let credentialLifetimeMax = Duration.seconds(366 * 24 * 3600)
  /// Bytes of a user's or a field manager's name (Kubernetes' bound for the latter).
  static let nameBytesMax = 128
  static let body = JSONValue.Limits(bytes: bodyBytesMax, depth: ConfigLimits.depthMax, values: ConfigLimits.nodesMax)
  /// `managedFields` repeats an object's nesting a few levels further down.
  static let stored = JSONValue.Limits(bytes: bodyBytesMax, depth: body.depth + 8, values: 2 * body.values)
  /// Operations of one JSON patch, as in Kubernetes.
  static let patchOperationsMax = 10_000
  /// Items and members of the lists and objects that the operations of one JSON patch copy on their way.
  static let patchItemsMax = 20_000_000
  /// Bytes of the paths of all values of one object, which merging and `managedFields` spell out: the largest definitions of
  /// operators have a tenth.
  static let pathBytesMax = 128 << 20
  /// Bytes of the key of a list's item that stand in such a path; a longer one is told by its digest.
  static let listKeyBytesMax = 1_024
  /// The size that a schema's defaults may add to a written object (`JSONValue.footprint`): many times the size that can be
  /// stored.
  static let defaultsMax = 16 << 20
  /// The same when an object is read whose definition has changed since: every object of a list pays it.
  static func defaultsMax(reading footprint: Int) -> Int { 4_096 + 4 * footprint }
  /// Comparisons with `required` and `enum` for one object, and the causes and unknown fields that an answer names.
  static let schemaStepsMax = 20_000_000
  static let causesMax = 100
  /// Printer columns of a definition, and bytes of a cell: more than a screen has room for.
  static let columnsMax = 32
  static let cellBytesMax = 1_024
  /// Watches of one node; the rest of its 1,024 connections stays free for requests.
  static let watchesMax = 900
  /// Of those, for one kubeconfig of a team: several controllers' worth.
  static let teamWatchesMax = 100
  /// How often a node with such watches asks the leader, and how long it waits: a revocation holds after both at the latest.
  static let confirmationInterval = Duration.milliseconds(400)
  static let confirmationTimeout = Duration.milliseconds(1_500)
  /// A watch without `timeoutSeconds` ends then (Kubernetes: after 30 to 60 minutes).
  static let watchSecondsMax: Int64 = 1_800
  /// Short enough for a quiet watcher's version to stay within the history of a busy cluster.
  static let bookmarkInterval = Duration.seconds(30)
  /// How long a watch waits for a version that this node has not received yet.
  static let futureVersionTimeout = Duration.seconds(3)
  /// Changes of one resource that a node keeps, and their bytes.
  static let cachedChangesMax = 1_000
  static let cachedChangeBytesMax = 4 << 20
  /// Caches without a watcher are dropped this often, so that an API that is no longer used holds no memory.
  static let cacheLifetime = Duration.seconds(300)
  /// For a linearizable read, and for a commit: several elections.
  static let readTimeout = Duration.seconds(5)
  static let writeTimeout = Duration.seconds(20)
  /// How often a write is prepared again because another one of the same object came first.
  static let writeAttemptsMax = 32
  /// Events in the cluster, and their age; a new Event deletes those beyond either.
  static let eventsMax = 2_000
  static let teamEventsMax = 200
  static let eventSecondsMax: Int64 = 3_600
  /// Warning headers of one response, and characters of each: clients limit the size of a head.
  static let warningsMax = 20
  static let warningCharactersMax = 1_000
}
