/// The unanswered DNS queries of one flow. Clients use a new port for each query, so flows that waited for the idle timeout would
/// fill every table.
public struct PendingDNSQueries: Sendable {
  public static let port: UInt16 = 53
  private static let headerBytes = 12

  private var ids: [UInt16] = []
  /// The client has sent something other than a query, or too many queries to track.
  private var hasLostCount = false

  public init() {}

  /// Records a query. A retransmitted query needs only one response.
  public mutating func asked(_ message: some Collection<UInt8>) {
    guard let id = Self.id(of: message), ids.count < UDPLimits.questions else { return hasLostCount = true }
    if !ids.contains(id) { ids.append(id) }
  }

  /// True when this was the last answer that the client waits for.
  public mutating func answered(_ message: some Collection<UInt8>) -> Bool {
    guard let id = Self.id(of: message), let index = ids.firstIndex(of: id) else { return false }
    ids.remove(at: index)
    return ids.isEmpty && !hasLostCount
  }

  private static func id(of message: some Collection<UInt8>) -> UInt16? {
    message.count < headerBytes ? nil : message.prefix(2).reduce(0) { $0 << 8 | UInt16($1) }
  }
}
