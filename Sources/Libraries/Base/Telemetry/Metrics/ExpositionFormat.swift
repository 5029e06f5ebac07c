import Primitives

/// The formats that a scraper may ask for.
public enum ExpositionFormat: Hashable, Sendable {
  /// Prometheus text 0.0.4.
  case prometheus
  /// OpenMetrics 1.0.0, which has exemplars.
  case openMetrics
  /// Length-delimited Prometheus protobuf, the only format with native histograms.
  case protobuf

  public var contentType: String {
    switch self {
    case .prometheus: "text/plain; version=0.0.4; charset=utf-8"
    case .openMetrics: "application/openmetrics-text; version=1.0.0; charset=utf-8"
    case .protobuf: "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
    }
  }

  /// Picks the format that `Accept` prefers, the first on a tie. The default is text 0.0.4.
  public init(accept: some Collection<UInt8>) {
    var best = (quality: -1, format: ExpositionFormat.prometheus)
    for range in accept.split(separator: ASCII.comma) {
      let parts = range.split(separator: ASCII.semicolon).map { Self.trimmedLowercase($0) }
      guard let type = parts.first else { continue }
      let format: ExpositionFormat
      switch type {
      case "application/vnd.google.protobuf":
        guard parts.contains("proto=io.prometheus.client.metricfamily"), parts.contains("encoding=delimited") else { continue }
        format = .protobuf
      case "application/openmetrics-text": format = .openMetrics
      case "text/plain", "text/*", "*/*": format = .prometheus
      default: continue
      }
      let quality = parts.dropFirst().lazy.compactMap(Self.quality).first ?? 1000
      if quality > best.quality { best = (quality, format) }
    }
    self = best.quality > 0 ? best.format : .prometheus
  }

  /// Whether to gzip the page for this `Accept-Encoding`. Protobuf needs no gzip, as it does not repeat labels.
  public func isCompressed(for encodings: some Collection<UInt8>) -> Bool {
    self != .protobuf
      && encodings.split(separator: ASCII.comma).contains { encoding in
        let parts = encoding.split(separator: ASCII.semicolon).map { Self.trimmedLowercase($0) }
        return parts.first == "gzip" && parts.dropFirst().lazy.compactMap(Self.quality).first != 0
      }
  }

  private static func trimmedLowercase(_ bytes: some Collection<UInt8>) -> String {
    String(decoding: bytes.filter { $0 != ASCII.space && $0 != ASCII.tab }.map(ASCII.lowercased), as: UTF8.self)
  }

  /// Thousandths of a `q=` parameter; nil for another parameter.
  private static func quality(_ parameter: String) -> Int? {
    guard parameter.hasPrefix("q="), let value = Double(parameter.dropFirst(2)), value >= 0, value <= 1 else { return nil }
    return Int(value * 1000)
  }
}
