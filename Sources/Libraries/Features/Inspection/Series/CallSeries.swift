import Primitives

/// Call counts by name for the last 15 minutes, in time steps of 10 s.
///
/// Steps are numbered by wall-clock time, so that the steps of different nodes line up. A completed step is stored in a packed
/// encoding. The number of names is limited, so a name that has not been counted for 15 minutes frees its slot.
public struct CallSeries<Name: Hashable & Sendable>: Sendable {
  private struct Slot: Sendable {
    var name: Name
    /// The last time step in which this name was counted.
    var last: UInt64
    var fault: CallFault?
    /// The counts of the current step.
    var current: CallNumbers?
  }
  private struct Step: Sendable {
    let number: UInt64
    let packed: [UInt8]
  }

  private var slots: [Slot?] = []
  private var places: [Name: Int] = [:]
  private var free: [Int] = []
  /// Changes whenever the name in a slot changes.
  public private(set) var version: UInt64 = 0
  /// The closed steps in which anything was counted, oldest first.
  private var closed: [Step] = []
  /// The number of the current time step.
  public private(set) var step: UInt64
  /// A cached summary of the completed time steps for each slot, valid until another step completes.
  private var past: [Past]?

  public init(step: UInt64) { self.step = step }

  // MARK: Counting

  public mutating func add(_ numbers: CallNumbers, to name: Name, fault: CallFault? = nil) {
    guard let place = place(of: name) else { return }
    slots[place]?.last = step
    if let fault { slots[place]?.fault = fault }
    var sum = slots[place]?.current ?? CallNumbers()
    sum.add(numbers)
    slots[place]?.current = sum
  }

  private mutating func place(of name: Name) -> Int? {
    if let known = places[name] { return known }
    guard places.count < InspectionLimits.seriesCallsMax else { return nil }
    version &+= 1
    let slot = Slot(name: name, last: step)
    let place = free.popLast() ?? slots.count
    if place == slots.count { slots.append(slot) } else { slots[place] = slot }
    places[name] = place
    return place
  }

  /// Closes the current step once it is over. If the clock is set back, the step continues, unless the jump exceeds the retained
  /// history.
  public mutating func advance(to number: UInt64) {
    let hasJumpedFarBack: Bool = number < step && step - number > UInt64(CallSeriesSteps.count)
    guard number > step || hasJumpedFarBack else { return }
    if hasJumpedFarBack {
      let version = version
      self = CallSeries(step: number)
      self.version = version &+ 1
    }
    var writer = ByteWriter()
    for place in slots.indices {
      guard let numbers = slots[place]?.current.take() else { continue }
      writer.count(place)
      numbers.encode(to: &writer)
    }
    if !writer.bytes.isEmpty { closed.append(Step(number: step, packed: writer.bytes)) }
    step = number
    past = nil
    let oldest = number - min(number, UInt64(CallSeriesSteps.count))
    closed.removeAll { $0.number < oldest }
    for (place, slot) in slots.enumerated() {
      guard let slot, slot.last < oldest else { continue }
      places[slot.name] = nil
      slots[place] = nil
      free.append(place)
      version &+= 1
    }
  }

  private static func read(_ step: Step, _ body: (Int, CallNumbers) -> Void) {
    var reader = ByteReader(step.packed)
    // Decoding cannot fail, since this process encoded the bytes itself.
    while !reader.isAtEnd, let place = try? reader.count(max: .max), let numbers = try? CallNumbers(from: &reader) {
      body(place, numbers)
    }
  }

  // MARK: Looking

  /// The name in each slot; nil for a free slot.
  public var names: [Name?] { slots.map { $0?.name } }

  /// The recent counts of every name.
  ///
  /// - Parameter elapsed: the seconds since the current step began. In the first half of a step, `latest` includes the previous step.
  public mutating func recent(elapsed: Double) -> RecentCalls {
    let isHalfOver = elapsed >= CallSeriesSteps.seconds / 2
    let summaries = past ?? summary()
    past = summaries
    var recent = RecentCalls(seconds: isHalfOver ? elapsed : elapsed + CallSeriesSteps.seconds)
    recent.calls.reserveCapacity(places.count)
    for place in slots.indices where slots[place] != nil {
      let now = slots[place]?.current ?? CallNumbers()
      let before = place < summaries.count ? summaries[place] : Past()
      var call = RecentCalls.Call(place: place)
      call.latest = now
      if !isHalfOver { call.latest.add(before.last) }
      call.minute = before.minute
      call.minute.add(now)
      call.requests = before.requests + now.requests
      call.failures = before.failures + now.failures
      if now.failures > 0 || before.failingSince != nil {
        call.stepsFailing = step - (before.failingSince ?? step)
        call.fault = slots[place]?.fault
      }
      recent.calls.append(call)
    }
    return recent
  }

  /// One name's counts over the completed steps.
  private struct Past: Sendable {
    var last = CallNumbers()
    var minute = CallNumbers()
    var requests: UInt64 = 0
    var failures: UInt64 = 0
    var failingSince: UInt64?
    var lastFailing: UInt64 = 0
  }

  private func summary() -> [Past] {
    var all = [Past](repeating: Past(), count: slots.count)
    for one in closed {
      let age = step - one.number
      Self.read(one) { place, numbers in
        var past = all[place]
        if age == 1 { past.last = numbers }
        if age <= CallSeriesSteps.minute { past.minute.add(numbers) }
        past.requests &+= numbers.requests
        past.failures &+= numbers.failures
        if numbers.failures > 0 {
          // Failures that are a minute apart do not belong to one outage.
          if past.failingSince == nil || one.number - past.lastFailing > UInt64(CallSeriesSteps.minute) {
            past.failingSince = one.number
          }
          past.lastFailing = one.number
        }
        all[place] = past
      }
    }
    for place in all.indices where step - all[place].lastFailing > UInt64(CallSeriesSteps.minute) {
      all[place].failingSince = nil
    }
    return all
  }

  /// The counts of each completed time step, summed over the matching names, oldest first.
  public func history(of isWanted: (Name) -> Bool) -> [CallNumbers] {
    let wanted = slots.map { $0.map { isWanted($0.name) } ?? false }
    var history = [CallNumbers](repeating: CallNumbers(), count: CallSeriesSteps.count)
    for one in closed {
      let index = CallSeriesSteps.count - Int(clamping: step - one.number)
      guard history.indices.contains(index) else { continue }
      Self.read(one) { place, numbers in if wanted[place] { history[index].add(numbers) } }
    }
    return history
  }
}

/// The time resolution of the recent call history.
public enum CallSeriesSteps {
  public static let seconds = 10.0
  static let milliseconds: UInt64 = 10_000
  /// 15 minutes.
  public static let count = 90
  /// The completed steps that, with the current one, make up about a minute.
  static let minute = 5

  /// The step that contains a timestamp, and the seconds elapsed within that step.
  public static func step(at milliseconds: UInt64) -> (number: UInt64, elapsed: Double) {
    (milliseconds / 10_000, Double(milliseconds % 10_000) / 1000)
  }
}

/// The details of a call's latest failure.
public struct CallFault: Hashable, Sendable {
  public var flags: ResponseFlags
  public var status: UInt16
  /// The status code of a failed gRPC call, which is below 16.
  public var grpcStatus: UInt8?

  public init(flags: ResponseFlags, status: UInt16, grpcStatus: UInt8? = nil) {
    self.flags = flags
    self.status = status
    self.grpcStatus = grpcStatus
  }

  /// The gRPC status lies in the four bits that no flag has.
  init(packed: UInt32, status: UInt16) {
    self.init(
      flags: ResponseFlags(rawValue: packed & 0x0FFF_FFFF), status: status,
      grpcStatus: packed >> 28 == 0 ? nil : UInt8(packed >> 28))
  }

  var packed: UInt32 { flags.rawValue | UInt32(grpcStatus ?? 0) << 28 }
}

extension CallFault: Codable {
  public init(from decoder: any Decoder) throws {
    var numbers = try decoder.unkeyedContainer()
    self.init(packed: try numbers.decode(UInt32.self), status: try numbers.decode(UInt16.self))
  }

  public func encode(to encoder: any Encoder) throws { try [packed, UInt32(status)].encode(to: encoder) }
}
