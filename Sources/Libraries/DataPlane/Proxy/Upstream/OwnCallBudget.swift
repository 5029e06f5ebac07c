/// Limits the calls that one worker makes of its own accord: the copies for mirrors, and the calls to services of the mesh.
struct OwnCallBudget {
  private var serviceCalls: Int = 0
  private var mirrors: Int = 0
  private var mirroredBytes: Int = 0

  var admitsServiceCall: Bool { serviceCalls < ProxyLimits.serviceCallsMax }

  mutating func beginServiceCall() { serviceCalls += 1 }

  mutating func endServiceCall() { serviceCalls -= 1 }

  /// Reserves budget for a mirrored request with a body of this size. Returns false if the budget is exhausted.
  mutating func beginMirror(bytes: Int, sockets: Int) -> Bool {
    guard mirrors < min(sockets, ProxyLimits.mirrorsMax), mirroredBytes + bytes <= ProxyLimits.mirrorBytesMax else {
      return false
    }
    mirrors += 1
    mirroredBytes += bytes
    return true
  }

  mutating func endMirror(bytes: Int) {
    mirrors -= 1
    mirroredBytes -= bytes
  }
}
