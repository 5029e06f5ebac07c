import Telemetry

/// By how much the series of one counter have grown.
public struct CounterGrowth: Codable, Sendable {
  private struct Series: Codable, Hashable {
    let labelNames: [String]?
    let labelValues: [String]
  }

  private let name: String
  private let help: String
  private let labelNames: [String]
  private var growth: [Series: Double] = [:]

  /// Returns the increase of each counter that has grown.
  public static func all(from old: [MetricFamily], to new: [MetricFamily]) -> [CounterGrowth] {
    let before = Dictionary(old.filter { $0.kind == .counter }.map { ($0.name, CounterGrowth($0)) }) { $1 }
    return new.filter { $0.kind == .counter }.compactMap { family in
      var counter = CounterGrowth(family)
      counter.growth.merge(before[family.name]?.growth.mapValues { -$0 } ?? [:], uniquingKeysWith: +)
      counter.growth = counter.growth.filter { $0.value > 0 }
      return counter.growth.isEmpty ? nil : counter
    }
  }

  private init(_ family: MetricFamily) {
    name = family.name
    help = family.help
    labelNames = family.labelNames
    for series in family.series {
      guard case .number(let value) = series.value else { continue }
      growth[Series(labelNames: series.labelNames, labelValues: series.labelValues)] = value
    }
  }

  var family: MetricFamily {
    let series = growth.map { labels, value in
      var series = MetricSeries(labelValues: labels.labelValues, value: .number(value))
      series.labelNames = labels.labelNames
      return series
    }
    return MetricFamily(uncatalogued: name, help: help, kind: .counter, labelNames: labelNames, scale: nil, series: series)
  }
}
