/// The recent calls of several nodes, with those of the same names added up. It comes to the same graph as its parts.
public struct CallSum: Sendable {
  /// Calls that cover the same time, so that their rates add up as their counts do.
  public struct Part: Sendable {
    /// Which of `tables` has its names.
    public let table: Int
    public fileprivate(set) var recent: RecentCalls
    fileprivate var indexByPlace: [Int: Int] = [:]
  }

  /// Each no longer than a node's own. The same tables of the nodes, in the same order, give the same ones.
  public private(set) var tables: [[ServiceCall?]] = []
  public private(set) var parts: [Part] = []
  private var numbers: [ServiceCall: Int] = [:]

  /// Nodes that answer one question differ by its way to them, unless one has just started or its clock is off.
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
  /// As `CallFlow.add`.
  fileprivate mutating func add(_ other: RecentCalls.Call) {
    latest.add(other.latest)
    minute.add(other.minute)
    requests &+= other.requests
    failures &+= other.failures
    if let steps = other.stepsFailing { stepsFailing = max(steps, stepsFailing ?? 0) }
    if let fault = other.fault, self.fault == nil || other.minute.failures > minute.failures / 2 { self.fault = fault }
  }
}
