import Primitives

/// Limits a connection's in-flight data to about the bandwidth-delay product, so that a small response does not queue behind
/// megabytes of a large one. A PING follows each chunk of data, and its ACK acknowledges that chunk.
struct FlightWindow: Sendable {
  private struct Probe: Sendable {
    let sentAt: Instant
    /// The total bytes sent before this PING, and how many of them were still in flight.
    let end: Int
    let inFlight: Int
  }

  private static let bytesMin: Int = 32 << 10
  private static let probesPerWindow: Int = 8
  /// Extra time for the hosts' own delays, which matter on paths with a short round trip.
  private static let allowance: Duration = .milliseconds(20)
  /// After this time, an increased round-trip time is measured again with no data in flight.
  private static let roundTripLife: Duration = .seconds(10)

  private(set) var size: Int = 2 * bytesMin
  private var sent: Int = 0
  private var acknowledged: Int = 0
  /// The value of `sent` at the latest PING.
  private var probed: Int?
  private var probes: [Probe] = []
  /// The shortest round trip, and when it was last confirmed by a sample without queueing.
  private var least: (roundTrip: Duration, at: Instant)?
  /// Whether data is held back so that the round trip can be measured on an empty path.
  private var isDraining: Bool = false

  /// The most data bytes that the next frame may carry.
  var room: Int { isDraining || sent - acknowledged >= size ? 0 : size / Self.probesPerWindow }

  mutating func send(_ count: Int) { sent += count }

  /// Returns true if a PING has to be sent now, and records it as outstanding. The first PING goes before any data.
  mutating func probe(at now: Instant) -> Bool {
    // While the path drains, no data is sent, so a PING is due whenever none is outstanding.
    let needsPingToDrain = isDraining && probes.isEmpty
    if let probed, sent - probed < size / Self.probesPerWindow, !needsPingToDrain { return false }
    probes.append(Probe(sentAt: now, end: sent, inFlight: sent - acknowledged))
    probed = sent
    return true
  }

  /// Handles the ACK of the oldest outstanding PING, which gives a sample of the round trip and of the bandwidth.
  mutating func acknowledge(at now: Instant) {
    guard !probes.isEmpty else { return }
    let probe = probes.removeFirst()
    let roundTrip = max(now - probe.sentAt, .microseconds(1))
    acknowledged = probe.end
    let isOfEmptyPath = probe.inFlight <= (isDraining ? size / Self.probesPerWindow : 0) && probes.isEmpty
    // `base` is the round trip without queueing: the shortest sample so far, or the one taken after draining the path.
    var base = min(least?.roundTrip ?? roundTrip, roundTrip)
    if isDraining, isOfEmptyPath {
      base = roundTrip
      isDraining = false
    }
    let hasQueue = roundTrip > base * 1.125 + .milliseconds(2)
    if let least, hasQueue {
      self.least = (base, least.at)
      // If a busy path has seemed queued for long, the path itself may have become slower. Drain it to find out.
      if now - least.at > Self.roundTripLife, probe.inFlight >= size / 2 { isDraining = true }
    } else {
      least = (base, now)
    }
    resize(after: probe, roundTrip: roundTrip, base: base, hasQueue: hasQueue)
  }

  /// Moves the window towards a multiple of the bandwidth-delay product, and aims three times as high while nothing queues.
  /// The window grows at once. It shrinks in small steps, and only if at least half of it was in use.
  private mutating func resize(after probe: Probe, roundTrip: Duration, base: Duration, hasQueue: Bool) {
    let bandwidthDelayBytes = Double(probe.inFlight) * (base / roundTrip)
    // With many packets in flight, packet loss delays nearly every ACK by a round trip, which looks like queueing.
    // So the multiple rises with the product.
    let gain = min(3, max(1.25, bandwidthDelayBytes / Double(2 * Self.bytesMin)))
    let wanted = Int(min(bandwidthDelayBytes * (gain + Self.allowance / base) * (hasQueue ? 1 : 3), 1e9))
    if wanted >= size {
      // Cap the growth: a sample without queueing cannot show how much spare capacity the path has.
      size = min(wanted, max(size, 4 * probe.inFlight))
    } else if probe.inFlight >= size / 2 {
      size = max(Self.bytesMin, size - (size - wanted) / Self.probesPerWindow)
    }
  }
}
