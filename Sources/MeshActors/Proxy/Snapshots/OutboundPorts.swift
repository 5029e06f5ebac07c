import Networking
import Primitives
import Transport

/// Assigns outbound ports to workloads, and remembers the assignments across restarts of the node.
///
/// An outbound port gives its callers a workload's identity, and an application learns its port only when it starts. So a
/// returning workload gets its old port back, and a new workload gets a port that has no recorded owner. When no such port is
/// left within `WorkloadLimits.outboundPortSpan`, a new workload gets the port whose owner has been gone longest. Ports above
/// that span are the last resort.
public struct OutboundPorts: Sendable {
  /// The owner of a port. It includes the account, since the same name with another account is another caller.
  public struct Owner: Hashable, Sendable {
    public var workload: WorkloadKey
    public var serviceAccount: DNSLabel
    public init(_ workload: WorkloadKey, serviceAccount: DNSLabel) {
      self.workload = workload
      self.serviceAccount = serviceAccount
    }
  }

  private struct Entry: Hashable {
    var owner: Owner
    /// The latest allocation at which the owner was still registered. Owners with the highest numbers may still run.
    var lastHeld: UInt64
  }

  private let first: UInt16
  private var entries: [UInt16: Entry] = [:]
  private var claims: UInt64 = 0
  /// Whether former owners are unknown, because this is the first start or the stored ports are lost or unreadable.
  public let isNew: Bool

  private static let version: UInt8 = 1

  /// - Parameter saved: the `bytes` that the node's previous process has stored.
  public init(from first: UInt16, saved: [UInt8]?) {
    self.first = first
    guard let saved, let (claims, entries) = try? Self.decode(saved) else {
      isNew = true
      return
    }
    isNew = false
    self.claims = claims
    self.entries = entries
  }

  /// The port for a workload that registers; nil when none is free.
  ///
  /// - Parameters:
  ///   - told: the port that its running application calls through, if any.
  ///   - held: the ports of the workloads that are registered now.
  ///   - isFree: whether the node can listen there.
  mutating func claim(for owner: Owner, told: UInt16?, held: Set<UInt16>, isFree: (UInt16) -> Bool) -> UInt16? {
    claims += 1
    for port in held { entries[port]?.lastHeld = claims }
    guard let port = choose(owner, told, { !held.contains($0) && isFree($0) }) else { return nil }
    entries[port] = Entry(owner: owner, lastHeld: claims)
    if entries.count > WorkloadLimits.outboundPortsMax, let longestGone = longestGone.first { entries[longestGone] = nil }
    return port
  }

  private func choose(_ owner: Owner, _ told: UInt16?, _ isUsable: (UInt16) -> Bool) -> UInt16? {
    if let told, entries[told].map({ $0.owner == owner }) ?? true, isUsable(told) { return told }
    let own = entries.filter { $0.value.owner == owner }.sorted { $0.value.lastHeld > $1.value.lastHeld }
    if let port = own.first(where: { isUsable($0.key) })?.key { return port }
    let end = min(Int(first) + WorkloadLimits.outboundPortSpan, Int(UInt16.max))
    for port in Int(first)..<end where entries[UInt16(port)] == nil && isUsable(UInt16(port)) { return UInt16(port) }
    if let port = longestGone.first(where: isUsable) { return port }
    for port in end..<Int(UInt16.max) where entries[UInt16(port)] == nil && isUsable(UInt16(port)) { return UInt16(port) }
    return nil
  }

  private var longestGone: [UInt16] {
    entries.sorted { ($0.value.lastHeld, $0.key) < ($1.value.lastHeld, $1.key) }.map(\.key)
  }

  // MARK: On the disk

  public var bytes: [UInt8] {
    var writer = ByteWriter(reserving: 16 + entries.count * 64)
    writer.uint8(Self.version)
    writer.uint64(claims)
    writer.count(entries.count)
    for (port, entry) in entries.sorted(by: { $0.key < $1.key }) {
      writer.uint16(port)
      writer.string(entry.owner.workload.namespace.string)
      writer.string(entry.owner.workload.name.string)
      writer.string(entry.owner.serviceAccount.string)
      writer.uint64(entry.lastHeld)
    }
    return writer.bytes
  }

  private static func decode(_ bytes: [UInt8]) throws -> (claims: UInt64, entries: [UInt16: Entry]) {
    var reader = ByteReader(bytes)
    guard try reader.uint8() == version else { throw MeshError(.invalid, "ports of another version") }
    let claims = try reader.uint64()
    var entries: [UInt16: Entry] = [:]
    for _ in 0..<(try reader.count(max: WorkloadLimits.outboundPortsMax)) {
      let port = try reader.uint16()
      func label() throws -> DNSLabel { try DNSLabel(try reader.string(max: DNSLabel.bytesMax)) }
      let workload = WorkloadKey(namespace: try label(), name: try label())
      let owner = Owner(workload, serviceAccount: try label())
      entries[port] = Entry(owner: owner, lastHeld: try reader.uint64())
    }
    try reader.finish()
    return (claims, entries)
  }

  // MARK: Addresses

  /// The addresses at which outbound ports listen. The first, which applications get, is loopback and so survives a change of the
  /// node's address. The node's own address is included for clients that use it.
  public static func addresses(ofNodeAt host: String) -> [String] {
    IPAddress(host)?.isLoopback == true ? [host] : ["127.0.0.1", host]
  }
}
