import Networking
import SnapshotModel
import Traffic

/// Resolves a name that no service has, to find it among the `addresses` of ServiceEntries.
struct EntryResolver {
  let worker: Worker
  let table: TCPRouteTable

  /// Calls `then` with the first address that an entry lists. The call has to go to that address, since the next DNS answer may differ.
  ///
  /// - Parameter resumed: is called after `then`, but only if the answer came in a later turn.
  func resolve(_ request: TCPRequest, then: @escaping (IPAddress?) -> Void, resumed: @escaping () -> Void = {}) {
    let choose = { [table] (addresses: [IPAddress]) in
      then(addresses.first { EntryLookup.isListed(TCPRequest(to: $0, port: request.port), in: table) })
    }
    let bound = LoopBound((choose: choose, resumed: resumed), on: worker.loop)
    let name = String(decoding: request.host, as: UTF8.self)
    let known = worker.shared.resolver.addresses(of: name, now: worker.loop.now, keepingLast: false) { addresses in
      bound.loop.post {
        bound.value.choose(addresses)
        bound.value.resumed()
      }
    }
    if let known { choose(known) }
  }
}

extension TCPRequest {
  /// Formats the address in the canonical form that route tables use.
  public init(to address: IPAddress, port: UInt16) {
    self.init(host: Array(address.unmapped.description.utf8), port: port, address: address.unmapped.bytes)
  }
}
