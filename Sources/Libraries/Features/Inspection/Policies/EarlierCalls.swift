import Primitives
import Telemetry

/// Finds the recorded calls that have no identity only because their callers had not joined the mesh yet.
///
/// Servers are usually attached before their callers, so a server's record begins with plaintext calls. A policy that admitted
/// those calls would admit everybody.
///
/// A source address counts as having joined if, after its last plaintext call, a workload was attached at that address, or a
/// workload at that address made its first call with an identity.
public struct EarlierCalls: Sendable {
  /// A workload that joined the mesh and may be the source of earlier calls from one of its addresses.
  public struct Attachment: Sendable {
    /// `namespace/name`
    let workload: String
    let principal: String
    /// The workload's own addresses, and those of its host.
    let addresses: [String]
    /// In milliseconds since 1970.
    let time: UInt64

    public init(workload: String, principal: String, addresses: [String], time: UInt64) {
      self.workload = workload
      self.principal = principal
      self.addresses = addresses
      self.time = time
    }
  }

  private struct Pair: Hashable {
    var caller: String
    var workload: String
    var port: UInt16
  }

  private var attachments: [String: [Attachment]] = [:]
  private var firstCalls: [Pair: UInt64] = [:]

  public init(among calls: [RecordedCall], _ attachments: [Attachment]) {
    for attachment in attachments {
      for address in Set(attachment.addresses) { self.attachments[address, default: []].append(attachment) }
    }
    for call in calls where !call.caller.isEmpty {
      let pair = Pair(caller: call.caller, workload: "\(call.namespace)/\(call.workload)", port: call.port)
      firstCalls[pair] = min(call.first, firstCalls[pair] ?? .max)
    }
  }

  /// Why a call is considered to predate its caller's joining the mesh; nil if such calls may still come.
  public func reason(for call: RecordedCall) -> String? {
    let isPlaintext: Bool = call.caller.isEmpty
    guard isPlaintext, !call.isGateway, let sources = call.sources, !sources.isEmpty else { return nil }
    let called = "\(call.namespace)/\(call.workload)"
    var joined: Set<String> = []
    for (address, last) in sources {
      let candidates = (attachments[address] ?? []).filter { $0.workload != called }
      // A systemd unit is registered before it restarts, and its calls stay plaintext until then.
      let identifiedSince = candidates.filter { candidate in
        let firstCall = firstCalls[Pair(caller: candidate.principal, workload: called, port: call.port)] ?? 0
        return firstCall >= last
      }
      let joinedSince = identifiedSince.isEmpty ? candidates.filter { $0.time > last } : identifiedSince
      if joinedSince.isEmpty { return nil }
      joined.formUnion(joinedSince.map(\.workload))
    }
    return
      "none came from \(MeshHealth.list(sources.keys.sorted())) since \(MeshHealth.list(joined.sorted())) joined the mesh there"
  }
}
