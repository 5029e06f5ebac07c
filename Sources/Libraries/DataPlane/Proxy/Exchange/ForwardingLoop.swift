import Traffic

/// Finds requests that a route has led back to a gateway: each round adds the same entry to `cdn-loop` or `x-forwarded-for`.
enum ForwardingLoop {
  /// The most repeats of one address. Chained gateways on one host need a few; mirroring doubles the load with each loop.
  static let roundsMax = 10

  /// The reply is not a 5xx, because retries at every hop of the loop would multiply the requests.
  static let reply = LocalReply(
    status: 400, body: "the request has passed this gateway \(roundsMax) times: a route leads back to it", flags: [],
    details: "forwarding_loop")

  static func isEvident(in forwardedFor: [UInt8], from peer: [UInt8]) -> Bool {
    guard forwardedFor.count >= peer.count * roundsMax else { return false }
    return forwardedFor.split { $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: " ") }.count { $0.elementsEqual(peer) }
      >= roundsMax
  }
}
