import Telemetry

/// The metrics that plug-ins define.
struct PluginMetrics {
  private struct Metric {
    let name: String
    let kind: MetricKind
    /// For a histogram, the sum of its samples.
    var value: Int64 = 0
    var buckets: [UInt64]
  }

  /// The metric kinds, indexed by their proxy-wasm ABI value.
  private static let kinds: [MetricKind] = [.counter, .gauge, .histogram]
  /// Envoy's default buckets.
  private static let scale = HistogramScale(shownBounds: [
    0.5, 1, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 300_000, 600_000, 1_800_000, 3_600_000,
  ])
  /// The prefixes reserved for the node's own metrics.
  private static let reservedPrefixes = ["mesh_", "istio_", "process_", "envoy_"]

  private var metrics: [Metric] = []
  private var indices: [String: Int] = [:]

  mutating func define(_ written: [UInt8], kind number: UInt32) throws -> UInt32 {
    guard number < Self.kinds.count, (1...FilterLimits.nameBytes).contains(written.count) else { throw WasmStatus.badArgument }
    let name = Self.exposedName(written)
    let kind = Self.kinds[Int(number)]
    if let index = indices[name] {
      guard metrics[index].kind == kind else { throw WasmStatus.badArgument }
      return UInt32(index + 1)
    }
    guard metrics.count < FilterLimits.metrics else { throw WasmStatus.internalFailure }
    indices[name] = metrics.count
    let buckets = kind == .histogram ? Self.scale.shownBounds.count + 1 : 0
    metrics.append(Metric(name: name, kind: kind, buckets: Array(repeating: 0, count: buckets)))
    return UInt32(metrics.count)
  }

  private static func exposedName(_ written: [UInt8]) -> String {
    let name = String(
      written.map { Character(Unicode.Scalar($0)) }.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" })
    return name.first?.isLetter == true && !reservedPrefixes.contains(where: name.hasPrefix) ? name : "wasmcustom_\(name)"
  }

  mutating func increment(_ id: UInt32, by offset: Int64) throws {
    let index = try index(id)
    let kind = metrics[index].kind
    guard kind == .gauge || (kind == .counter && offset >= 0) else { throw WasmStatus.badArgument }
    metrics[index].value &+= offset
  }

  mutating func record(_ id: UInt32, _ value: UInt64) throws {
    let index = try index(id)
    if metrics[index].kind == .gauge { metrics[index].value = 0 }
    if metrics[index].kind == .histogram { metrics[index].buckets[Self.scale.bucket(of: value)] += 1 }
    metrics[index].value &+= Int64(bitPattern: value)
  }

  func value(_ id: UInt32) throws -> Int64 {
    let metric = metrics[try index(id)]
    guard metric.kind != .histogram else { throw WasmStatus.badArgument }
    return metric.value
  }

  private func index(_ id: UInt32) throws -> Int {
    guard metrics.indices.contains(Int(id) - 1) else { throw WasmStatus.notFound }
    return Int(id) - 1
  }

  func families(labelNames: [String], values: [String]) -> [MetricFamily] {
    metrics.map { metric in
      let isHistogram = metric.kind == .histogram
      let value: MetricValue =
        isHistogram ? .histogram(counts: metric.buckets, sum: UInt64(bitPattern: metric.value)) : .number(Double(metric.value))
      return MetricFamily(
        uncatalogued: metric.name, help: "Defined by a plug-in.", kind: metric.kind, labelNames: labelNames,
        scale: isHistogram ? Self.scale : nil, series: [MetricSeries(labelValues: values, value: value)])
    }
  }
}
