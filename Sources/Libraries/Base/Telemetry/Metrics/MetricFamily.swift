import Primitives

/// The type of a family, as Prometheus names it.
public enum MetricKind: String, Hashable, Sendable, Codable {
  case counter, gauge, histogram
}

/// The bucket bounds of a histogram family.
///
/// Observations are integers in a finer unit than the exposed one, so that counters stay integers and sums are exact. For
/// example, durations are recorded in nanoseconds and exposed in milliseconds, with a `unitsPerShown` of 1,000,000.
public struct HistogramScale: Hashable, Sendable {
  /// Upper bounds as shown, inclusive, ascending, without +Inf.
  public let shownBounds: [Double]
  /// The number of recorded units per exposed unit, such as nanoseconds per millisecond.
  public let unitsPerShown: UInt64
  /// The bounds in observed units.
  @usableFromInline let bounds: [UInt64]

  public init(shownBounds: [Double], unitsPerShown: UInt64 = 1) {
    self.shownBounds = shownBounds
    self.unitsPerShown = max(1, unitsPerShown)
    bounds = shownBounds.map { UInt64(max(0, min($0 * Double(max(1, unitsPerShown)), 0x1p62))) }
  }

  /// The bucket a value falls in; `bounds.count` is +Inf.
  @inlinable
  public func bucket(of value: UInt64) -> Int {
    var index = 0
    while index < bounds.count && value > bounds[index] { index += 1 }
    return index
  }
}

/// The value of a series: a single number or a histogram.
public enum MetricValue: Hashable, Sendable {
  case number(Double)
  /// `counts` are per bucket, not cumulative; the last is +Inf. `sum` is in the scale's own unit.
  case histogram(counts: [UInt64], sum: UInt64)

  /// Adds a value of the same shape; a histogram with other bounds is left out.
  fileprivate mutating func add(_ other: MetricValue) {
    switch (self, other) {
    case (.number(let a), .number(let b)): self = .number(a + b)
    case (.histogram(var counts, let sum), .histogram(let more, let moreSum)):
      guard counts.count == more.count else { return }
      for index in counts.indices { counts[index] &+= more[index] }
      self = .histogram(counts: counts, sum: sum &+ moreSum)
    default: return
    }
  }
}

/// One series: label values in the order of the family's label names.
public struct MetricSeries: Hashable, Sendable {
  public var labelValues: [String]
  /// The series' own label names, or nil to use those of its family.
  public var labelNames: [String]?
  public var value: MetricValue
  /// A histogram's native buckets, if enabled. Observations in none of them were zero, or were made before enabling.
  public var native: NativeBuckets?
  /// A histogram's exemplars, at most one per bucket.
  public var exemplars: [Exemplar] = []

  public init(labelValues: [String], value: MetricValue) {
    self.labelValues = labelValues
    self.value = value
  }

  fileprivate mutating func add(_ other: MetricSeries) {
    value.add(other.value)
    // The sum has native buckets only if both series do. Of two exemplars for one bucket, the later one stays.
    if let more = other.native { native?.add(more) } else { native = nil }
    for exemplar in other.exemplars {
      guard let known = exemplars.firstIndex(where: { $0.bucket == exemplar.bucket }) else {
        exemplars.append(exemplar)
        continue
      }
      if exemplars[known].unixMilliseconds < exemplar.unixMilliseconds { exemplars[known] = exemplar }
    }
  }
}

/// A metric with its series at one moment: what an exposition is written from.
public struct MetricFamily: Hashable, Sendable {
  public let name: String
  public let help: String
  public let kind: MetricKind
  public let labelNames: [String]
  /// Nil unless the kind is histogram.
  public let scale: HistogramScale?
  public var series: [MetricSeries]

  init(
    name: String, help: String, kind: MetricKind, labelNames: [String], scale: HistogramScale? = nil,
    series: [MetricSeries] = []
  ) {
    self.name = name
    self.help = help
    self.kind = kind
    self.labelNames = labelNames
    self.scale = scale
    self.series = series
  }

  init(of metric: Metric, scale: HistogramScale?, series: [MetricSeries]) {
    self.init(
      name: metric.name, help: metric.help, kind: metric.kind, labelNames: metric.labelNames, scale: scale, series: series)
  }

  public init(_ key: Metric.Key, scale: HistogramScale? = nil, series: [MetricSeries]) {
    self.init(of: Metric.catalogue[keyPath: key], scale: scale, series: series)
  }

  /// A counter or gauge, from the label values and the number of each series.
  public init(_ key: Metric.Key, _ numbers: [([String], Double)]) {
    self.init(key, series: numbers.map { MetricSeries(labelValues: $0.0, value: .number($0.1)) })
  }

  /// A counter or gauge without labels.
  public init(_ key: Metric.Key, value: Double) { self.init(key, [([], value)]) }

  /// A metric whose name is known only at run time, because a plug-in defines it or a replaced process reports it.
  public init(
    uncatalogued name: String, help: String, kind: MetricKind, labelNames: [String], scale: HistogramScale?,
    series: [MetricSeries]
  ) {
    self.init(name: name, help: help, kind: kind, labelNames: labelNames, scale: scale, series: series)
  }

  /// Adds up the same series of several workers. Families come out sorted by name, series by label values.
  ///
  /// A family that appears with two kinds or label lists keeps its first definition; the other's series are left out.
  public static func merged(_ groups: [[MetricFamily]]) -> [MetricFamily] {
    var families: [MetricFamily] = []
    var indexByName: [String: Int] = [:]
    var seriesIndex: [[LabelSet: Int]] = []
    for family in groups.joined() {
      let at: Int
      if let known = indexByName[family.name] {
        at = known
        guard families[at].kind == family.kind, families[at].labelNames == family.labelNames else { continue }
      } else {
        at = families.count
        indexByName[family.name] = at
        var empty = family
        empty.series = []
        families.append(empty)
        seriesIndex.append([:])
      }
      for one in family.series {
        let labels = LabelSet(names: one.labelNames, values: one.labelValues)
        if let index = seriesIndex[at][labels] {
          families[at].series[index].add(one)
        } else {
          seriesIndex[at][labels] = families[at].series.count
          families[at].series.append(one)
        }
      }
    }
    for index in families.indices {
      families[index].series.sort { precedes($0.labelValues, $1.labelValues) }
    }
    return families.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
  }

  private struct LabelSet: Hashable {
    var names: [String]?
    var values: [String]
  }

  static func precedes(_ a: [String], _ b: [String]) -> Bool {
    for (x, y) in zip(a, b) where x != y { return x.utf8.lexicographicallyPrecedes(y.utf8) }
    return a.count < b.count
  }
}
