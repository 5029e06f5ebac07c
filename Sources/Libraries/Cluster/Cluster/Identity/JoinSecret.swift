import Consensus
import Glibc
import Networking
import Primitives
import Transport

/// The secret that all hosts of a cluster share: knowing it is what lets a node in.
public struct JoinSecret: Sendable, Hashable {
  public let bytes: [UInt8]
  /// Other interpretations of the file. A byte-order mark used to be part of the secret, and still is in older clusters.
  public let otherReadings: [[UInt8]]

  /// Returns nil if the secret is too short.
  public init?(bytes: [UInt8]) {
    guard bytes.count >= LinkLimits.joinSecretBytesMin else { return nil }
    self.bytes = bytes
    otherReadings = []
  }

  private init(_ readings: [[UInt8]]) {
    bytes = readings.first ?? []
    otherReadings = Array(readings.dropFirst())
  }

  /// Generates a random secret as hexadecimal text.
  public static func random() -> JoinSecret { JoinSecret([Array(hexString(secureRandom(count: 32)).utf8)]) }

  /// Reads a secret file, ignoring surrounding whitespace, line ends and byte-order marks.
  public init(path: String) throws(FileError) {
    var info = stat()
    guard stat(path, &info) == 0 else {
      throw FileError(
        """
        there is no join secret at \(path)
        create it on one host with: mesh-node cluster init
        then copy the file to the other hosts
        """)
    }
    guard info.st_mode & 0o077 == 0 else {
      throw FileError("\(path) can be read by others; protect it with: chmod 600 \(path)")
    }
    let file: [UInt8]
    do { file = try readFile(path, bytesMax: ClusterLimits.secretFileBytesMax) } catch { throw FileError("\(path): \(error)") }
    self.init(Self.readings(of: file))
    guard bytes.count >= LinkLimits.joinSecretBytesMin else {
      throw FileError(
        """
        \(path) is shorter than \(LinkLimits.joinSecretBytesMin) bytes; copy the file from another host of the cluster, \
        or, for a new cluster, remove it and make one with: mesh-node cluster init
        """)
    }
  }

  private static func readings(of file: [UInt8]) -> [[UInt8]] {
    let asItIs = trimmed(file)
    let marks: [[UInt8]] = [[0xEF, 0xBB, 0xBF], [0xFE, 0xFF], [0xFF, 0xFE]]
    // Secrets need not be text.
    guard marks.contains(where: { file.starts(with: $0) }), let text = try? SavedText.utf8(file) else { return [asItIs] }
    return [trimmed(text), asItIs]
  }

  private static func trimmed(_ text: [UInt8]) -> [UInt8] {
    Array(text.trimming { $0 == ASCII.space || (ASCII.tab...ASCII.carriageReturn).contains($0) })
  }

  /// All interpretations of the secret file, the most likely first. Each keeps the others as its `otherReadings`.
  var readings: [JoinSecret] {
    let all = [bytes] + otherReadings
    return all.indices.map { index in JoinSecret([all[index]] + all[..<index] + all[(index + 1)...]) }
  }

  /// Writes a new random secret; an existing file is left as it is and refused.
  public static func create(at path: String) throws(FileError) {
    try createDirectory(of: path)
    guard !fileExists(path) else { throw FileError("\(path) exists already; the cluster keeps its secret") }
    try random().write(to: path)
  }

  fileprivate static func createDirectory(of path: String) throws(FileError) {
    if let slash = path.lastIndex(of: "/"), slash != path.startIndex { try createDirectories(String(path[..<slash])) }
  }

  func write(to path: String) throws(FileError) { try replaceFile(path, with: bytes + [ASCII.newline], mode: 0o600) }

  /// Whether both secrets are equal, ignoring alternative interpretations of their files.
  func isSame(as other: JoinSecret) -> Bool { constantTimeEqual(bytes, other.bytes) }
}

/// The join secret's two files: the shared file that the operator gives to all hosts, and the node's own copy of the confirmed
/// secret.
///
/// The copy lets a node detect an edited shared file at start-up, before anything is encrypted with the wrong secret. When the
/// cluster's secret is rotated, the node updates both files.
public struct JoinSecretFiles: Sendable {
  public let shared: String
  /// The path of this node's copy.
  private let kept: String
  /// The path of the secret that a rotation has prepared.
  private let next: String
  private let keptByNeighbours: [String]

  /// - Parameters:
  ///   - pki: where the node keeps its private keys.
  ///   - neighbours: the key directories of the cluster's other nodes on this host.
  public init(shared: String, pki: String, neighbours: [String] = []) {
    self.shared = shared
    kept = Self.kept(in: pki)
    next = "\(pki)/next-join-secret"
    keptByNeighbours = neighbours.map(Self.kept)
  }

  private static func kept(in pki: String) -> String { "\(pki)/join-secret" }

  /// Checks that a join secret is available before the node starts anything.
  public func check() throws(FileError) {
    guard fileExists(shared) || !fileExists(kept) else {
      throw FileError("there is no join secret at \(shared); this node has a copy: cp \(kept) \(shared)")
    }
    _ = try JoinSecret(path: shared)
  }

  /// Returns the join secret to start with, and any warning about its file for the operator.
  public func load(cluster: DNSLabel, remembered: ControlState?) throws(FileError) -> (secret: JoinSecret, warning: String?) {
    let file = try JoinSecret(path: shared)
    // The log knows which secret is the cluster's, even where this node's copy of it is damaged.
    if let mark = remembered?.identity?.secret,
      let present = file.readings.first(where: { SecretSeal(joinSecret: $0.bytes, cluster: cluster).check == mark.check })
    {
      return (present, nil)
    }
    guard fileExists(kept) else {
      // Before clusters had an identity, a leading byte-order mark was part of the secret.
      let isOld = remembered != nil && remembered?.identity == nil
      return (isOld ? file.readings.last ?? file : file, nil)
    }
    let confirmed = try JoinSecret(path: kept)
    if let same = file.readings.first(where: { $0.isSame(as: confirmed) }) { return (same, nil) }
    // The shared file differs from this node's copy. That is acceptable only if it holds a former secret or the next one.
    let seal = SecretSeal(joinSecret: confirmed.bytes, cluster: cluster, mark: remembered?.identity?.secret)
    guard seal.isFormer(SecretSeal(joinSecret: file.bytes, cluster: cluster).check) else {
      // Nodes on one host share the file, and the next secret may have been written while this node was down or crashed
      // mid-rotation. Peers deliver the new secret to any node that knows the previous one.
      if ([next] + keptByNeighbours).contains(where: { (try? JoinSecret(path: $0))?.isSame(as: file) == true }) {
        return (confirmed, nil)
      }
      throw FileError(
        """
        \(shared) holds another join secret than the one of this node's cluster, which is in \(kept)
        give the file back its content: cp \(kept) \(shared)
        if the cluster's secret has changed while this node was down, the others give it the new one then
        to change the join secret of the whole cluster: mesh-node cluster rotate-join-secret
        """)
    }
    // The shared file holds a former secret, so write the present one back to it.
    let writeFailure: String? = keep(confirmed, isNew: true)
    return (
      confirmed, writeFailure ?? "\(shared) held the join secret from before its last change; it has the present one again"
    )
  }

  /// Saves the cluster's confirmed join secret, and also writes a new one to the shared file. If that fails, returns instructions
  /// for the operator.
  public func keep(_ secret: JoinSecret, isNew: Bool) -> String? {
    do {
      if (try? JoinSecret(path: kept))?.isSame(as: secret) != true { try secret.write(to: kept) }
      unlink(next)
    } catch {
      return "the join secret of the cluster cannot be kept in \(kept): \(error)"
    }
    // Nodes of one host share the file, so another may have written it already.
    let file = try? JoinSecret(path: shared)
    let isInSharedFile: Bool = file?.readings.contains { $0.isSame(as: secret) } ?? false
    guard isNew, !isInSharedFile else { return nil }
    do {
      // Create the directory, because a node that joined with a token has never had a join secret file.
      try JoinSecret.createDirectory(of: shared)
      try secret.write(to: shared)
      return nil
    } catch {
      return "the join secret of the cluster has changed, and \(shared) cannot be written (\(error)); copy \(kept) there"
    }
  }

  /// The next join secret of a rotation, stored until it takes effect.
  public var prepared: JoinSecret? { try? JoinSecret(path: next) }
  public func prepare(_ secret: JoinSecret) throws(FileError) { try secret.write(to: next) }
}
