import HTTPClient
import HTTPCodec
import Membership
import MeshActors
import Networking
import Primitives
import SnapshotModel
import Synchronization
import Telemetry

/// Scrapes this node's applications, to merge their metrics into its own (Istio, `enablePrometheusMerge`).
final class ApplicationMetricsReader: Sendable {
  static let userAgent = "mesh-node-metrics"

  /// The scrape failure already logged for each application.
  private let failures = Mutex<[WorkloadKey: String]>([:])
  /// The size of each page that the last scrape could fetch.
  private let sizes = Mutex<[WorkloadKey: Int]>([:])
  private let log: NodeLog

  init(log: NodeLog) { self.log = log }

  struct Answer: Sendable {
    var families: [ApplicationFamily] = []
    /// Metrics that say which applications have answered.
    var states: [MetricFamily] = []
  }

  func read(_ workloads: LocalWorkloads, _ snapshots: SnapshotPublisher, on loop: EventLoop) async -> Answer {
    guard await snapshots.serving?.snapshot.settings.mergesApplicationMetrics ?? true else { return Answer() }
    // Pages that hung or were large go last, so that they use up neither the time nor the room of the others.
    let lastSizes: [WorkloadKey: Int] = sizes.withLock { $0 }
    let pages = await workloads.metricsPages.sorted { lastSizes[$0.workload] ?? .max < lastSizes[$1.workload] ?? .max }
    var fetchedSizes: [WorkloadKey: Int] = [:]
    defer { sizes.withLock { $0 = fetchedSizes } }
    guard !pages.isEmpty else { return Answer() }
    let deadline = EventLoop.monotonicNow() + MetricsLimits.applicationsTime
    var results: [(page: ScrapeTarget, result: Result<[ApplicationFamily], ReadingFailure>)] = []
    await withTaskGroup(of: TaskResult<Int, Result<[UInt8], ReadingFailure>>.self) { group in
      var next = 0
      var room = MetricsLimits.applicationsBytesMax
      // A few pages are fetched at a time, and each result starts the next fetch. All share a deadline and a budget of bytes.
      func fetchNext() {
        guard next < pages.count else { return }
        let index = next
        next += 1
        let page = pages[index]
        let limit = min(MetricsLimits.applicationBytesMax, room)
        group.addTask { TaskResult(index, await Self.fetch(page, bytesMax: limit, until: deadline, on: loop)) }
      }
      for _ in 0..<MetricsLimits.applicationsAtOnce { fetchNext() }
      for await fetched in group {
        let index = fetched.key
        let answer = fetched.value
        if case .success(let text) = answer {
          room -= text.count
          fetchedSizes[pages[index].workload] = text.count
        }
        results.append((pages[index], answer.flatMap { Self.parse($0, of: pages[index]) }))
        fetchNext()
      }
    }
    tell(results.map { ($0.page.workload, $0.result.failure) })
    results.sort { $0.page.workload < $1.page.workload }
    return Answer(
      families: ApplicationFamily.merged(results.compactMap { try? $0.result.get() }),
      states: [
        MetricFamily(
          \.meshApplicationMetricsUp,
          series: results.map { page, result in
            MetricSeries(labelValues: Self.identity(of: page).map(\.value), value: .number(result.failure == nil ? 1 : 0))
          })
      ])
  }

  private static func fetch(
    _ page: ScrapeTarget, bytesMax: Int, until deadline: Instant, on loop: EventLoop
  ) async -> Result<[UInt8], ReadingFailure> {
    let left = deadline - EventLoop.monotonicNow()
    guard bytesMax > 0, left > .zero else { return .failure(ReadingFailure("there was no time or room left for it")) }
    let headers = [
      HTTPField("accept", "text/plain;version=0.0.4,*/*;q=0.1"), HTTPField("user-agent", userAgent),
      HTTPField("x-prometheus-scrape-timeout-seconds", String(left.inSeconds)),
    ]
    do {
      let url = try HTTPURL(parsing: "http://\(NodeAddress(host: page.address, port: page.port))\(HTTPURL.escaped(page.path))")
      let client = HTTPClient(loop: loop) { _, answer in answer([]) }
      let answer = try await client.send(
        HTTPClient.Request(url, headers: headers), HTTPClient.Rules(bodyBytesMax: bytesMax), within: left)
      guard answer.status == 200 else { return .failure(ReadingFailure("\(url) answers with \(answer.status)")) }
      return .success(answer.body)
    } catch { return .failure(ReadingFailure("\(error)")) }
  }

  private static func parse(_ text: [UInt8], of page: ScrapeTarget) -> Result<[ApplicationFamily], ReadingFailure> {
    do throws(ApplicationMetricsError) {
      return .success(try ApplicationMetrics.families(in: text, identity: identity(of: page)))
    } catch { return .failure(ReadingFailure("port \(page.port), \(page.path): \(error)")) }
  }

  /// The labels that identify an application, as Prometheus would label a pod in Kubernetes.
  private static func identity(of page: ScrapeTarget) -> [ApplicationFamily.Label] {
    let values = [page.app, page.workload.namespace.string, page.workload.name.string, page.version]
    return zip(Metric.catalogue.meshApplicationMetricsUp.labelNames, values).map { ApplicationFamily.Label($0, $1) }
  }

  /// Logs the scrape failures that have changed since the last call.
  private func tell(_ found: [(workload: WorkloadKey, failure: String?)]) {
    let changes = failures.withLock { failures in
      let changes = found.filter { failures[$0.workload] != $0.failure }
      failures = Dictionary(uniqueKeysWithValues: found.compactMap { one in one.failure.map { (one.workload, $0) } })
      return changes
    }
    for (workload, failure) in changes {
      if let failure {
        log.warning("metrics of \(workload) cannot be read: \(failure)")
      } else {
        log.info("metrics of \(workload) can be read again")
      }
    }
  }
}

private struct ReadingFailure: Error {
  let reason: String
  init(_ reason: String) { self.reason = reason }
}

extension Result where Failure == ReadingFailure {
  fileprivate var failure: String? { if case .failure(let failure) = self { failure.reason } else { nil } }
}
