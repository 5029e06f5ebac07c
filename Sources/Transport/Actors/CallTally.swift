import Synchronization

/// The calls of other nodes to one function of one type of actor that have ended with one result.
public struct ServedCalls: Hashable, Sendable, Codable {
  /// The upper bounds of `buckets`, in seconds.
  public static let bucketBounds: [Double] = [0.000_25, 0.001, 0.002_5, 0.01, 0.025, 0.1, 0.25, 1, 2.5, 10]
  /// The `result` of calls that have succeeded.
  public static let success: String = "ok"

  /// The well-known name of the actor's type.
  public var actor: String
  public var function: String
  /// `ok`, the name of a `MeshError.Code`, or `thrown` for an error of the program's own.
  public var result: String
  /// The time from arrival to reply, summed over the calls.
  public var seconds: Double
  /// The number of calls that took at most each of `bucketBounds` and more than the one before, and then of those that took longer.
  public var buckets: [UInt64]

  public var count: UInt64 { buckets.reduce(0, &+) }
}

/// Counts the ended calls of one function.
final class CallTally: Sendable {
  private struct Row {
    let result: CallResult
    var seconds: Double = 0
    var buckets = [UInt64](repeating: 0, count: ServedCalls.bucketBounds.count + 1)
  }

  private let rows = Mutex<[Row]>([])

  func add(_ result: CallResult, after duration: Duration) {
    let (whole, attoseconds) = duration.components
    let seconds = Double(whole) + Double(attoseconds) * 1e-18
    let bucket = ServedCalls.bucketBounds.firstIndex { seconds <= $0 } ?? ServedCalls.bucketBounds.count
    rows.withLock { rows in
      let index = rows.firstIndex { $0.result == result } ?? rows.count
      if index == rows.count { rows.append(Row(result: result)) }
      rows[index].seconds += seconds
      rows[index].buckets[bucket] &+= 1
    }
  }

  func read(actor: String, function: String) -> [ServedCalls] {
    rows.withLock { $0 }.map {
      ServedCalls(actor: actor, function: function, result: $0.result.name, seconds: $0.seconds, buckets: $0.buckets)
    }
  }
}

/// How a served call has ended.
enum CallResult: Equatable {
  case success
  case failure(MeshError.Code)
  case thrown

  init(reply: [UInt8]) {
    switch ReplyStatus(rawValue: reply[0]) {
    case .value, .void: self = .success
    case .error: self = .failure(MeshError.Code(rawValue: reply[1]) ?? .internal)
    case .typedError, nil: self = .thrown
    }
  }

  var name: String {
    switch self {
    case .success: ServedCalls.success
    case .failure(let code): "\(code)"
    case .thrown: "thrown"
    }
  }
}
