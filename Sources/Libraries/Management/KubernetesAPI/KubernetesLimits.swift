import MeshObjects
import Primitives

/// Bounds of the Kubernetes API.
public enum KubernetesLimits {
  /// Bytes of a request body, as in Kubernetes.
  public static let bodyBytesMax = 3 << 20
  /// Bytes that a watcher may leave unread before it is closed: more than the initial events of the largest configuration.
  public static let watchBacklogBytesMax = 64 << 20
  /// Limits how long a lost kubeconfig stays valid if nobody revokes it.
  public static let credentialLifetimeMax = Duration.seconds(366 * 24 * 3600)
  /// Bytes of a user's or a field manager's name (Kubernetes' bound for the latter).
  static let nameBytesMax = 128
  static let body = JSONValue.Limits(bytes: bodyBytesMax, depth: ConfigLimits.depthMax, values: ConfigLimits.nodesMax)
  /// `managedFields` repeats an object's nesting a few levels further down.
  static let stored = JSONValue.Limits(bytes: bodyBytesMax, depth: body.depth + 8, values: 2 * body.values)
  /// Operations of one JSON patch, as in Kubernetes.
  static let patchOperationsMax = 10_000
  /// The most array items and object members that one JSON patch may copy in total while it is applied.
  static let patchItemsMax = 20_000_000
  /// The total bytes of all field paths of one object, as merging and `managedFields` expand them. The largest operator CRDs need
  /// a tenth of this.
  static let pathBytesMax = 128 << 20
  /// The longest list item key in a field path. A longer key is replaced by its digest.
  static let listKeyBytesMax = 1_024
  /// The size that a schema's defaults may add to a written object (`JSONValue.footprint`): many times the size that can be
  /// stored.
  static let defaultsMax = 16 << 20
  /// The limit on defaults added when reading an object whose CRD has changed. Every object in a list incurs this cost.
  static func defaultsMax(reading footprint: Int) -> Int { 4_096 + 4 * footprint }
  /// The limits on `required` and `enum` checks per object, and on the causes and unknown fields listed in a response.
  static let schemaStepsMax = 20_000_000
  static let causesMax = 100
  /// The limits on a CRD's printer columns and on the bytes of a cell. Both exceed what fits on a screen.
  static let columnsMax = 32
  static let cellBytesMax = 1_024
  /// Watches of one node; the rest of its 1,024 connections stays free for requests.
  static let watchesMax = 900
  /// The watch limit for one kubeconfig of a team: enough for several controllers.
  static let teamWatchesMax = 100
  /// How often a node with team watches checks with the leader, and the timeout. A revocation applies within their sum.
  static let confirmationInterval = Duration.milliseconds(400)
  static let confirmationTimeout = Duration.milliseconds(1_500)
  /// The duration of a watch without `timeoutSeconds` (30 to 60 minutes in Kubernetes).
  static let watchSecondsMax: Int64 = 1_800
  /// Short enough for a quiet watcher's version to stay within the history of a busy cluster.
  static let bookmarkInterval = Duration.seconds(30)
  /// The limits on the number and size of the changes that a node caches per resource.
  static let cachedChangesMax = 1_000
  static let cachedChangeBytesMax = 4 << 20
  /// Caches without a watcher are dropped this often, so that an API that is no longer used holds no memory.
  static let cacheLifetime = Duration.seconds(300)
  /// The timeouts of a linearizable read and of a commit, long enough for several Raft elections.
  static let readTimeout = Duration.seconds(5)
  static let writeTimeout = Duration.seconds(20)
  /// The most attempts of a write that conflicts with concurrent writes to the same object.
  static let writeAttemptsMax = 32
  /// The limits on the number and age of stored Events. Creating an Event deletes those beyond either.
  static let eventsMax = 2_000
  static let teamEventsMax = 200
  static let eventSecondsMax: Int64 = 3_600
  /// The limits on the number and length of `Warning` headers, since clients limit the size of response headers.
  static let warningsMax = 20
  static let warningCharactersMax = 1_000
}
