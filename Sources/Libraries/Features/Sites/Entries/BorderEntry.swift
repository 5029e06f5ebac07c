import Primitives
import SnapshotModel

/// A registry entry in which a border describes itself or another site to the nodes of its own site.
public enum BorderEntry: Sendable, Equatable {
  case border(BorderStatus)
  case link(LinkStatus)
  /// A large service spans several registry entries.
  case service(ExportedService)

  /// The namespace and name of the entry's key: both empty for `border`, the name empty for `link`.
  public struct Key: Sendable, Hashable, Comparable {
    public let site: String
    public let name: String

    public init(site: String, name: String = "") {
      self.site = site
      self.name = name
    }

    public static let border = Key(site: "")

    public static func < (a: Key, b: Key) -> Bool { (a.site, a.name) < (b.site, b.name) }
  }

  public var bytes: [UInt8] {
    switch self {
    case .service(let service): service.bytes
    case .border(let status):
      ByteWriter.bytes { writer in
        writer.texts([status.address].compactMap(\.self))
        writer.string(Self.shortened(status.problem))
      }
    case .link(let status):
      ByteWriter.bytes { writer in
        writer.bool(status.isConnected)
        writer.uint64(status.paths)
        writer.uint16(UInt16(clamping: status.roundTrip))
        writer.varint(status.heardAt)
        writer.bool(status.isRefused)
        writer.string(Self.shortened(status.problem))
      }
    }
  }

  public init(decoding bytes: [UInt8], at key: Key) throws(ByteError) {
    var reader = ByteReader(bytes)
    if key == .border {
      self = .border(
        BorderStatus(address: try reader.borderAddresses().first, problem: try reader.string(max: SiteLimits.problemBytesMax)))
    } else if key.name.isEmpty {
      var status = LinkStatus()
      status.isConnected = try reader.bool()
      status.paths = try reader.uint64()
      status.roundTrip = Int(try reader.uint16())
      status.heardAt = try reader.varint()
      status.isRefused = try reader.bool()
      status.problem = try reader.string(max: SiteLimits.problemBytesMax)
      self = .link(status)
    } else {
      self = .service(try ExportedService(decoding: bytes))
    }
  }

  /// Truncates the text. A split UTF-8 character becomes the three-byte replacement character.
  private static func shortened(_ text: String) -> String {
    String(decoding: text.utf8.prefix(SiteLimits.problemBytesMax - 3), as: UTF8.self)
  }
}

public struct BorderStatus: Sendable, Equatable {
  /// Nil for a border that only dials.
  public var address: BorderAddress?
  /// Empty if there is no problem.
  public var problem: String

  public init(address: BorderAddress?, problem: String) {
    self.address = address
    self.problem = problem
  }
}

/// The state of one border's link to another site. No field changes in the steady state.
public struct LinkStatus: Sendable, Equatable {
  /// Calls can cross in both directions, and the advertisement is at most `SiteLimits.silence` old.
  public var isConnected: Bool = false
  /// Changes whenever the set of links that are expected to stay open changes; 0 if there are none.
  public var paths: UInt64 = 0
  /// In milliseconds.
  public var roundTrip: Int = 0
  /// While disconnected, when the site was last heard from, in milliseconds since 1970; 0 means never.
  public var heardAt: UInt64 = 0
  /// The other site has responded and rejected this site.
  public var isRefused: Bool = false
  /// Empty if there is no problem.
  public var problem: String = ""

  public init() {}
}
