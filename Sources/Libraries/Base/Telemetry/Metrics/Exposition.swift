/// A page of metrics for scrapers. Output depends only on the families given, in their order.
public enum Exposition {
  /// The whole page.
  ///
  /// - Parameters:
  ///   - applications: the metrics that were scraped from applications.
  ///   - isCompressed: whether to gzip the page. The protobuf format ignores it.
  public static func page(
    _ families: [MetricFamily], applications: [ApplicationFamily] = [], format: ExpositionFormat = .prometheus,
    isCompressed: Bool = false
  ) -> [UInt8] {
    switch format {
    case .prometheus, .openMetrics:
      var parts = ExpositionParts(families, applications: applications, format: format, isCompressed: isCompressed)
      return parts.next(bytesMin: .max) ?? []
    case .protobuf:
      var page: [UInt8] = []
      for family in families where !family.series.isEmpty { append(family, to: &page) }
      for family in applications { append(family, to: &page) }
      return page
    }
  }

  /// Estimates the size of these families in text format, erring on the high side.
  public static func textBytes(of families: [MetricFamily]) -> Int {
    families.reduce(0) { sum, family in
      let lines = (family.scale?.shownBounds.count).map { $0 + 3 } ?? 1
      let labels = zip(family.labelNames, family.series.first?.labelValues ?? [])
        .reduce(0) { $0 + $1.0.utf8.count + $1.1.utf8.count + 4 }
      return sum + family.series.count * lines * (labels + family.name.utf8.count + 48) + 256
    }
  }

  public static func text(_ families: [MetricFamily], format: ExpositionFormat = .prometheus) -> String {
    String(decoding: page(families, format: format), as: UTF8.self)
  }

  /// Truncates a label value to `bytesMax` bytes at a character boundary.
  public static func shown(_ value: String, bytesMax: Int = TelemetryLimits.labelValueBytesMax) -> String {
    guard value.utf8.count > bytesMax else { return value }
    var end = value.utf8.index(value.startIndex, offsetBy: bytesMax)
    while end.samePosition(in: value.unicodeScalars) == nil { value.utf8.formIndex(before: &end) }
    return String(value[..<end])
  }
}
