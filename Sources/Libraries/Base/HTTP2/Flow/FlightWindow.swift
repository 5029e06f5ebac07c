import Primitives

/// Keeps the data that a connection has in flight near what its path holds, so that a small response does not queue behind
/// megabytes of a large one. A PING follows each part of the data, and its answer acknowledges that part.
struct FlightWindow: Sendable {
  private struct Probe: Sendable {
    let sentAt: Instant
    /// The bytes that were sent before it, and those among them that were in flight.
    let end: Int
    let inFlight: Int
  }

  private static let bytesMin: Int = 32 << 10
  private static let probesPerWindow: Int = 8
  /// For a path with a short round trip, on which the hosts' own delays count.
  private static let allowance: Duration = .milliseconds(20)
  /// After this, a round trip that has grown is measured anew on an empty path.
  private static let roundTripLife: Duration = .seconds(10)

  private(set) var size: Int = 2 * bytesMin
  private var sent: Int = 0
  private var acknowledged: Int = 0
  private var probed: Int?
  private var probes: [Probe] = []
  private var least: (roundTrip: Duration, at: Instant)?
  private var isDraining: Bool = false

  /// The most data for the next frame.
  var room: Int { isDraining || sent - acknowledged >= size ? 0 : size / Self.probesPerWindow }

  mutating func send(_ count: Int) { sent += count }

  /// Whether a PING has to be sent now. The first goes before any data.
  mutating func probe(at now: Instant) -> Bool {
    if let probed, sent - probed < size / Self.probesPerWindow, !isDraining || !probes.isEmpty { return false }
    probes.append(Probe(sentAt: now, end: sent, inFlight: sent - acknowledged))
    probed = sent
    return true
  }

  /// Takes the answer to the oldest PING.
  mutating func acknowledge(at now: Instant) {
    guard !probes.isEmpty else { return }
    let probe = probes.removeFirst()
    let roundTrip = max(now - probe.sentAt, .microseconds(1))
    acknowledged = probe.end
    let isOfEmptyPath = probe.inFlight <= (isDraining ? size / Self.probesPerWindow : 0) && probes.isEmpty
    var base = min(least?.roundTrip ?? roundTrip, roundTrip)
    if isDraining, isOfEmptyPath {
      base = roundTrip
      isDraining = false
    }
    let hasQueue = roundTrip > base * 1.125 + .milliseconds(2)
    if let least, hasQueue {
      self.least = (base, least.at)
      if now - least.at > Self.roundTripLife, probe.inFlight >= size / 2 { isDraining = true }
    } else {
      least = (base, now)
    }
    let held = Double(probe.inFlight) * (base / roundTrip)
    // Where many packets are in flight, some loss delays nearly every answer by a round trip, and looks like a queue.
    let gain = min(3, max(1.25, held / Double(2 * Self.bytesMin)))
    let wanted = Int(min(held * (gain + Self.allowance / base) * (hasQueue ? 1 : 3), 1e9))
    if wanted >= size {
      // Without a queue, a sample cannot say how much more the path takes.
      size = min(wanted, max(size, 4 * probe.inFlight))
    } else if probe.inFlight >= size / 2 {
      size = max(Self.bytesMin, size - (size - wanted) / Self.probesPerWindow)
    }
  }
}
