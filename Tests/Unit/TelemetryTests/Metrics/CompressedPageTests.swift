import Primitives
import Testing
import WebAssembly

@testable import Telemetry

/// zlib is the judge of the pages that `Telemetry` compresses itself.
@Suite(.enabled(if: Zlib.system != nil, "zlib is not installed")) struct CompressedPageTests {
  private func families(seed: UInt64, labelCount: Int) -> [MetricFamily] {
    var random = SeededGenerator(seed: seed)
    let pieces = ["", "a", "reviews", "\"", "\\", "\n", "ü", "日本", String(repeating: "x", count: 200), "\",b=\""]
    let names = (0..<labelCount).map { "label_\($0)" }
    let scale = HistogramScale(shownBounds: [0.5, 1, 1000])
    let series = (0..<random.index(below: 12)).map { _ in
      names.map { _ in (0...random.index(below: 3)).map { _ in pieces[random.index(below: pieces.count)] }.joined() }
    }
    return [
      MetricFamily(
        name: "calls", help: "Ä", kind: .counter, labelNames: names,
        series: series.map { MetricSeries(labelValues: $0, value: .number(Double(random.below(1 << 40)))) }),
      MetricFamily(
        name: "sizes", help: "", kind: .histogram, labelNames: names, scale: scale,
        series: series.map {
          var one = MetricSeries(labelValues: $0, value: .histogram(counts: (0..<4).map { _ in random.below(2000) }, sum: 7))
          one.exemplars = [Exemplar(bucket: random.index(below: 8), traceID: "ab", value: 0.25, unixMilliseconds: 1001)]
          return one
        }),
    ]
  }

  private let applications = ["own", "sizes"].map { name in
    var family = ApplicationFamily(name: name)
    family.samples = [["a": "x\"y"], ["a": "x\"y"], [:], ["b": ""]].map { labels in
      ApplicationFamily.Sample(name: name, labels: labels.map { ApplicationFamily.Label($0, $1) }, value: -0.5)
    }
    return family
  }

  @Test func `labels of more lengths than the checksum has tables for`() throws {
    let series = (0..<1100).map { length in
      MetricSeries(
        labelValues: (0..<6).map { String(repeating: "x", count: (length + $0) / 6) },
        value: .histogram(counts: [1, 2], sum: 3))
    }
    let family = MetricFamily(
      name: "sizes", help: "", kind: .histogram, labelNames: (0..<6).map { "label_\($0)" },
      scale: HistogramScale(shownBounds: [1]), series: series)
    let isPage =
      try Zlib.system?.inflate(Exposition.page([family], isCompressed: true), .gzip, limit: .max) == Exposition.page([family])
    #expect(isPage)
  }

  // The most labels are beyond deflate's window.
  @Test(arguments: [0, 1, 5, 25, 300, 700]) func `a compressed page is the page`(labelCount: Int) throws {
    for seed in 0..<UInt64(labelCount > 25 ? 3 : 40) {
      let families = families(seed: seed, labelCount: labelCount)
      let format: ExpositionFormat = seed % 2 == 0 ? .prometheus : .openMetrics
      var parts = ExpositionParts(families, applications: applications, format: format, isCompressed: true)
      var packed: [UInt8] = []
      while let part = parts.next(bytesMin: seed % 3 == 0 ? .max : 1) { packed += part }
      let page = Exposition.page(families, applications: applications, format: format)
      let isPage = try Zlib.system?.inflate(packed, .gzip, limit: .max) == page
      #expect(isPage, "seed \(seed)")
    }
  }

  @Test func `the standard metrics shrink to a fifteenth`() {
    var metrics = RequestMetrics()
    for number in 0..<20 {
      let workload = WorkloadLabels(workload: "w\(number)", namespace: "default")
      let service = ServiceLabels(host: "s\(number).default.svc.cluster.local", name: "s\(number)", namespace: "default")
      metrics.record(
        metrics.flow(FlowLabels(reporter: .source, source: workload, destination: workload, service: service)),
        RequestOutcome(requestProtocol: .http, responseCode: 200), duration: .milliseconds(3), requestBytes: 1, responseBytes: 1
      )
    }
    #expect(Exposition.page(metrics.snapshot, isCompressed: true).count * 15 < Exposition.page(metrics.snapshot).count)
  }

  @Test(arguments: [
    ("gzip", true), ("br, GZIP;q=0.5", true), ("", false), ("identity", false), ("gzip;q=0", false), ("gzipped", false),
  ])
  func `a scraper says whether it takes gzip`(encodings: String, isCompressed: Bool) {
    #expect(ExpositionFormat.openMetrics.isCompressed(for: encodings.utf8) == isCompressed)
    #expect(!ExpositionFormat.protobuf.isCompressed(for: encodings.utf8))
  }
}
