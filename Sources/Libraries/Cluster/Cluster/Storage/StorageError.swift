/// Why durable state could not be read or written. It is never reset silently, as it may hold Raft votes and entries.
public enum StorageError: Error, Hashable, Sendable, CustomStringConvertible {
  case cannotOpen(file: String, detail: String)
  /// A checksum, a sequence or SQLite's own structure is broken.
  case corrupt(file: String, detail: String)
  /// The directory was used before and its database is gone.
  case missing(file: String)
  /// The directory belongs to another cluster or node.
  case foreign(file: String, what: String, found: String, expected: String)
  case newerFormat(file: String, found: UInt64)
  case locked(directory: String, processID: Int?)
  /// The write failed on a full disk, a quota, the file size limit or a read-only file system. None of it was stored, and earlier
  /// writes are intact.
  case full(file: String, detail: String)
  /// The log has lost its last entries, and no other voter has them.
  case shortened(file: String, last: UInt64, lost: UInt64)
  /// A failed write or fsync: whether earlier bytes are on the disk is no longer known.
  case io(file: String, detail: String)

  /// Instructions for the operator when a node's stored data is unusable.
  static let lostDisk: String = """
    let the cluster forget this node (mesh-node node forget, on another one), move the data directory and cluster.json away, \
    and join with a new token; \
    a node without others begins anew with a backup (mesh-node cluster restore)
    """

  public var description: String {
    switch self {
    case .cannotOpen(let file, let detail):
      "cannot open \(file): \(detail); check that the directory exists and belongs to this user"
    case .corrupt(let file, let detail):
      "\(file) is corrupt (\(detail)); \(Self.lostDisk)"
    case .missing(let file):
      "\(file) is gone although this data directory was in use; \(Self.lostDisk)"
    case .foreign(let file, let what, let found, let expected):
      "\(file) belongs to the \(what) '\(found)', not '\(expected)'; give each node its own dataDirectory"
    case .newerFormat(let file, let found):
      "\(file) has format \(found), which this version does not know; start it with the version that wrote it, or newer"
    case .locked(let directory, let processID):
      "\(directory) is in use by another mesh-node" + (processID.map { " (process \($0))" } ?? "")
        + "; stop it first, or give this node its own dataDirectory"
    case .full(let file, let detail):
      "no room to write \(file) (\(detail)); make some, and start this node again if it has stopped"
    case .shortened(let file, let last, let lost):
      "\(file) ends at entry \(last), but had entry \(lost): the disk has lost changes that no other voter holds; "
        + "begin anew with a backup (mesh-node cluster restore), or go on with what is left (mesh-node cluster recover-quorum)"
    case .io(let file, let detail):
      "writing \(file) failed (\(detail)); check the disk, then start this node again"
    }
  }
}
