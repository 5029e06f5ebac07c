import Primitives

/// One message between registries, on the bulk lane of a link.
public enum RegistryMessage: Hashable, Sendable {
  /// Summarises the sender's entries. The receiver requests what it lacks, and replies with its own digest if `wantsReply`.
  case digest([OwnerDigest], wantsReply: Bool)
  /// Requests the receiver's entries for these owners.
  case request([OwnerRequest])
  /// Registry entries, ordered so that they can be verified. `continuations` are the requests for those that did not fit.
  case entries([SignedEntry], continuations: [OwnerRequest])

  /// A summary of one owner's entries.
  public struct OwnerDigest: Hashable, Sendable {
    public let owner: NodeName
    /// The highest version among the owner's entries.
    public let version: EntryVersion
    /// The sum of the hashes of the owner's entries.
    public let hash: UInt64
  }

  /// A request for an owner's entries above a given version.
  public struct OwnerRequest: Hashable, Sendable {
    public let owner: NodeName
    public let after: EntryVersion

    public init(owner: NodeName, after: EntryVersion) {
      self.owner = owner
      self.after = after
    }
  }
}

extension RegistryMessage {
  private static let format: UInt8 = 1
  private enum Tag: UInt8 { case digest = 1, request, entries }
  /// The size of the largest message. A page of entries may exceed its budget by one entry.
  public static let bytesMax = RegistryLimits.pageBytesMax + 2 * RegistryLimits.payloadBytesMax

  /// The bytes that `init(decoding:)` reads.
  public func encoded() -> [UInt8] {
    var writer = ByteWriter(reserving: 1024)
    writer.uint8(Self.format)
    switch self {
    case .digest(let owners, let wantsReply):
      writer.uint8(Tag.digest.rawValue)
      writer.bool(wantsReply)
      writer.count(owners.count)
      for owner in owners {
        writer.string(owner.owner.string)
        owner.version.encode(into: &writer)
        writer.uint64(owner.hash)
      }
    case .request(let requests):
      writer.uint8(Tag.request.rawValue)
      Self.encode(requests, into: &writer)
    case .entries(let entries, let continuations):
      writer.uint8(Tag.entries.rawValue)
      writer.count(entries.count)
      for entry in entries { entry.encode(into: &writer) }
      Self.encode(continuations, into: &writer)
    }
    return writer.bytes
  }

  private static func encode(_ requests: [OwnerRequest], into writer: inout ByteWriter) {
    writer.count(requests.count)
    for request in requests {
      writer.string(request.owner.string)
      request.after.encode(into: &writer)
    }
  }

  /// Decodes a message from untrusted bytes, leaving the entries' signed payloads undecoded.
  public init(decoding bytes: ArraySlice<UInt8>) throws(ByteError) {
    guard bytes.count <= Self.bytesMax else { throw .tooLong }
    var reader = ByteReader(bytes)
    guard try reader.uint8() == Self.format, let tag = Tag(rawValue: try reader.uint8()) else { throw .malformed }
    switch tag {
    case .digest:
      let wantsReply = try reader.bool()
      var owners: [OwnerDigest] = []
      for _ in 0..<(try reader.count(max: RegistryLimits.digestOwnersMax)) {
        let owner = try reader.dnsLabel()
        let version = try EntryVersion(from: &reader)
        owners.append(OwnerDigest(owner: owner, version: version, hash: try reader.uint64()))
      }
      self = .digest(owners, wantsReply: wantsReply)
    case .request:
      self = .request(try Self.requests(from: &reader))
    case .entries:
      let entries = try reader.list(max: RegistryLimits.entriesPerMessageMax, SignedEntry.init(from:))
      self = .entries(entries, continuations: try Self.requests(from: &reader))
    }
    try reader.finish()
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) { try self.init(decoding: bytes[...]) }

  private static func requests(from reader: inout ByteReader) throws(ByteError) -> [OwnerRequest] {
    try reader.list(max: RegistryLimits.requestOwnersMax) { reader throws(ByteError) in
      OwnerRequest(owner: try reader.dnsLabel(), after: try EntryVersion(from: &reader))
    }
  }
}
