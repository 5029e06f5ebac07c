import Primitives

/// The recent counts of all calls that a node makes, as reported to other nodes.
public struct RecentCalls: Hashable, Sendable {
  /// The time that `latest` covers.
  public var seconds: Double
  public var calls: [Call] = []

  public struct Call: Hashable, Sendable, Codable {
    /// The call's index in the table of names.
    public var place: Int
    public var latest = CallNumbers()
    /// The counts for roughly the last minute.
    public var minute = CallNumbers()
    /// The number of requests in the last 15 minutes.
    public var requests: UInt64 = 0
    public var failures: UInt64 = 0
    /// The number of time steps since the call began to fail; nil if it is not failing.
    public var stepsFailing: UInt64?
    public var fault: CallFault?

    public init(place: Int) { self.place = place }
  }

  public init(seconds: Double) { self.seconds = seconds }

  // MARK: Packed

  public func encode() -> [UInt8] {
    var writer = ByteWriter(reserving: calls.count * 48)
    writer.count(Int(seconds * 1000))
    writer.count(calls.count)
    for call in calls {
      writer.count(call.place)
      call.latest.encode(to: &writer)
      call.minute.encode(to: &writer)
      CallNumbers(requests: call.requests, failures: call.failures).encode(to: &writer)
      writer.varint(call.stepsFailing.map { $0 + 1 } ?? 0)
      writer.uint32(call.fault?.packed ?? 0)
      writer.uint16(call.fault?.status ?? 0)
    }
    return writer.bytes
  }

  public init(decoding bytes: [UInt8]) throws(ByteError) {
    var reader = ByteReader(bytes)
    seconds = Double(try reader.count(max: 3_600_000)) / 1000
    let count = try reader.count(max: min(InspectionLimits.seriesCallsMax, reader.remaining))
    calls.reserveCapacity(count)
    for _ in 0..<count {
      var call = Call(place: try reader.count(max: InspectionLimits.seriesCallsMax))
      call.latest = try CallNumbers(from: &reader)
      call.minute = try CallNumbers(from: &reader)
      let all = try CallNumbers(from: &reader)
      call.requests = all.requests
      call.failures = all.failures
      let failing = try reader.varint()
      call.stepsFailing = failing == 0 ? nil : failing - 1
      let fault = CallFault(packed: try reader.uint32(), status: try reader.uint16())
      call.fault = failing == 0 ? nil : fault
      calls.append(call)
    }
    try reader.finish()
  }
}

extension CallNumbers {
  public static func encode(_ history: [CallNumbers]) -> [UInt8] {
    var writer = ByteWriter(reserving: history.count * 12)
    for numbers in history { numbers.encode(to: &writer) }
    return writer.bytes
  }

  public static func history(decoding bytes: [UInt8]) throws(ByteError) -> [CallNumbers] {
    var reader = ByteReader(bytes)
    var history: [CallNumbers] = []
    for _ in 0..<CallSeriesSteps.count { history.append(try CallNumbers(from: &reader)) }
    try reader.finish()
    return history
  }
}
