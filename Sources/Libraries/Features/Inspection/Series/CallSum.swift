/// The recent calls of several nodes, summed by name. It yields the same service graph as the separate reports.
public struct CallSum: Sendable {
  /// Calls that cover the same time, so that their rates add up as their counts do.
  public struct Part: Sendable {
    /// The index of this part's name table in `tables`.
    public let table: Int
    public fileprivate(set) var recent: RecentCalls
    fileprivate var indexByPlace: [Int: Int] = [:]
  }

  /// The merged name tables, each no longer than a node's. The same inputs in the same order give the same tables.
  public private(set) var tables: [[ServiceCall?]] = []
  public private(set) var parts: [Part] = []
  private var numbers: [ServiceCall: Int] = [:]

  /// The nodes' time windows differ only by the query's latency, unless a node has just started or its clock is off.
  private static let tolerance: Double = 0.01

  public init() {}

  public mutating func add(_ recent: RecentCalls, _ names: [ServiceCall?]) {
    let known: [Int?] = names.map { name in name.map { number(of: $0) } }
    for var call in recent.calls {
      guard known.indices.contains(call.place), let number = known[call.place] else { continue }
      let part: Int = part(of: number / InspectionLimits.seriesCallsMax, covering: recent.seconds)
      call.place = number % InspectionLimits.seriesCallsMax
      if let index = parts[part].indexByPlace[call.place] {
        parts[part].recent.calls[index].add(call)
      } else {
        parts[part].indexByPlace[call.place] = parts[part].recent.calls.count
        parts[part].recent.calls.append(call)
      }
    }
  }

  private mutating func number(of name: ServiceCall) -> Int {
    if let known = numbers[name] { return known }
    let number: Int = numbers.count
    numbers[name] = number
    if number % InspectionLimits.seriesCallsMax == 0 { tables.append([]) }
    tables[tables.count - 1].append(name)
    return number
  }

  private mutating func part(of table: Int, covering seconds: Double) -> Int {
    let found: Int? = parts.firstIndex { $0.table == table && abs($0.recent.seconds - seconds) <= seconds * Self.tolerance }
    if found == nil { parts.append(Part(table: table, recent: RecentCalls(seconds: seconds))) }
    return found ?? parts.count - 1
  }
}

extension RecentCalls.Call {
  /// Adds another node's counts. Like `CallFlow.add`, it keeps the fault of the side that fails more often.
  fileprivate mutating func add(_ other: RecentCalls.Call) {
    latest.add(other.latest)
    minute.add(other.minute)
    requests &+= other.requests
    failures &+= other.failures
    if let steps = other.stepsFailing { stepsFailing = max(steps, stepsFailing ?? 0) }
    if let fault = other.fault, self.fault == nil || other.minute.failures > minute.failures / 2 { self.fault = fault }
  }
}
