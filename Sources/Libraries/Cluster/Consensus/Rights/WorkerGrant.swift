import Primitives

/// The identities under which a worker node may run workloads.
public struct WorkerGrant: Hashable, Sendable, CustomStringConvertible {
  /// The most entries per worker node, far more than one host needs. 1,000 workers at this limit take at most 13 MB.
  public static let entriesMax = 100

  /// `NAMESPACE` or `NAMESPACE/ACCOUNT`.
  public struct Entry: Hashable, Sendable, CustomStringConvertible {
    public let namespace: DNSLabel
    /// Nil for all accounts of the namespace.
    public let account: DNSLabel?

    public init(namespace: DNSLabel, account: DNSLabel? = nil) {
      self.namespace = namespace
      self.account = account
    }

    /// Reads what `description` writes.
    public init?(parsing text: String) {
      let parts = text.split(separator: "/", omittingEmptySubsequences: false).map { try? DNSLabel(String($0)) }
      guard let namespace = parts[0], parts.count <= 2, !parts.contains(nil) else { return nil }
      self.init(namespace: namespace, account: parts.count == 2 ? parts[1] : nil)
    }

    public var description: String { account.map { "\(namespace)/\($0)" } ?? namespace.string }
  }

  public let entries: [Entry]

  public init(_ entries: [Entry]) { self.entries = entries }

  public func allows(namespace: DNSLabel, account: DNSLabel) -> Bool {
    entries.contains { $0.namespace == namespace && ($0.account ?? account) == account }
  }

  public var description: String { entries.map(\.description).joined(separator: ", ") }

  public func encode(to writer: inout ByteWriter) {
    writer.count(entries.count)
    for entry in entries {
      writer.string(entry.namespace.string)
      writer.string(entry.account?.string ?? "")
    }
  }

  public init(from reader: inout ByteReader) throws(ByteError) {
    entries = try reader.list(max: Self.entriesMax) { r throws(ByteError) in
      guard let namespace = try? DNSLabel(try r.string(max: DNSLabel.bytesMax)) else { throw .malformed }
      let text = try r.string(max: DNSLabel.bytesMax)
      let account = try? DNSLabel(text)
      guard text.isEmpty || account != nil else { throw .malformed }
      return Entry(namespace: namespace, account: account)
    }
  }
}
