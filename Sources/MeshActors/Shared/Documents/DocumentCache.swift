import HTTPClient
import Primitives

/// The state and refresh schedule of the documents that a node fetches itself: events and time go in, actions come out. The
/// last good document holds while its server fails.
struct DocumentCache<Content: Equatable & Sendable>: Sendable {
  /// One instant on two clocks: monotonic for delays, and wall time for a document's age, which spans restarts.
  struct Moment: Sendable {
    var now: Instant
    var unixSeconds: Int64
  }

  enum Action: Equatable, Sendable {
    /// Fetch the document, and pass the result to `take`.
    case fetch(Attempt)
    /// Store the document for the next start. If `isNew` is false, the stored copy is the same and only needs a new timestamp.
    case keep([UInt8], DocumentSource, isNew: Bool)
    case tell(Notice)
    /// Publish `contents`, which have changed.
    case handOn
  }

  /// One fetch that is under way.
  struct Attempt: Hashable, Sendable {
    let number: UInt64
    let source: DocumentSource
    let url: HTTPURL
    let limit: Duration
    /// The attempt fetches the discovery document, which tells where the document is.
    let isDiscovery: Bool
  }

  private struct Entry: Sendable {
    var limit: Duration
    var content: Content?
    var fetchedAt: Int64?
    var failures: UInt64 = 0
    var trouble: String?
    var attempt: UInt64?
    var askedAt = Instant.zero
    var due: Instant
    var pace = RefreshSchedule()
  }

  private let kind: DocumentKind<Content>
  private var entries: [DocumentSource: Entry] = [:]
  private(set) var conditions: [DocumentSource: FetchCondition] = [:]
  private var generator: SeededGenerator
  private var attempts: UInt64 = 0

  init(_ kind: DocumentKind<Content>, seed: UInt64) {
    self.kind = kind
    generator = SeededGenerator(seed: seed)
  }

  var contents: [DocumentSource: Content] { entries.compactMapValues(\.content) }

  var statuses: [DocumentStatus<Content>] {
    entries.sorted { $0.key < $1.key }.map { source, entry in
      DocumentStatus(
        source: source, content: entry.content, fetchedAtUnixSeconds: entry.fetchedAt, failures: entry.failures,
        trouble: entry.trouble)
    }
  }

  /// The wanted sources, each with the timeout of one attempt.
  var wanted: [DocumentSource: Duration] { entries.mapValues(\.limit) }

  func awaits(_ attempt: UInt64) -> Bool { entries.values.contains { $0.attempt == attempt } }

  /// The initial fetches, for documents that have neither been fetched nor failed yet.
  var firstAttempts: [DocumentSource: UInt64] {
    entries.compactMapValues { $0.content == nil && $0.failures == 0 ? $0.attempt : nil }
  }

  // MARK: Events

  /// Replaces the set of wanted documents.
  ///
  /// - Parameter kept: the stored copy of a newly wanted document, with its time.
  mutating func want(
    _ sources: [DocumentSource: Duration], kept: [DocumentSource: (document: [UInt8], unixSeconds: Int64)],
    conditions: [DocumentSource: FetchCondition] = [:], at moment: Moment
  ) -> [Action] {
    var actions: [Action] = []
    let before = contents
    entries = entries.filter { sources[$0.key] != nil }
    for (source, limit) in sources.sorted(by: { $0.key < $1.key }) {
      guard entries[source] == nil else {
        entries[source]?.limit = limit
        continue
      }
      var entry = Entry(limit: limit, due: moment.now)
      if let known = kept[source] {
        do {
          entry.content = try kind.parse(known.document)
          entry.fetchedAt = known.unixSeconds
        } catch { actions.append(.tell(unusable(source, error))) }
      }
      entries[source] = entry
    }
    use(conditions, at: moment)
    let next = advance(to: moment)
    if contents != before, !next.contains(.handOn) { actions.append(.handOn) }
    return actions + next
  }

  /// Where a document's condition has changed, a failed fetch becomes due at once. An unused document's fetch is abandoned.
  private mutating func use(_ new: [DocumentSource: FetchCondition], at moment: Moment) {
    for (source, entry) in entries where new[source] != conditions[source] {
      entries[source]?.pace = RefreshSchedule()
      if entry.trouble != nil { entries[source]?.due = moment.now }
      guard new[source] == .unused else { continue }
      entries[source]?.trouble = nil
      entries[source]?.attempt = nil
    }
    conditions = new
  }

  /// Reports that the stored copy of a document cannot be read.
  func unusable(_ source: DocumentSource, _ error: any Error) -> Notice {
    .bad("the \(kind.name) that was kept of \(source) is not used: \(error)")
  }

  /// Starts the fetches that are due, a limited number at a time, and drops the documents that are too old.
  mutating func advance(to moment: Moment) -> [Action] {
    var actions: [Action] = []
    for source in entries.keys.sorted() {
      guard let secondsLeft = remainingSeconds(of: source, at: moment), secondsLeft <= 0 else { continue }
      entries[source]?.content = nil
      actions.append(.tell(.bad("the \(kind.name) of \(source) is too old, \(kind.consequence)")))
    }
    if !actions.isEmpty { actions.append(.handOn) }
    let due = waiting.filter { $0.value.due <= moment.now }
    var busy: [String?: Int] = underWay
    for (source, _) in due.sorted(by: { ($0.value.due, $0.key) < ($1.value.due, $1.key) }) {
      guard busy[source.namespace, default: 0] < FetchLimits.attemptsMax else { continue }
      busy[source.namespace, default: 0] += 1
      entries[source]?.askedAt = moment.now
      actions += begin(source, at: source.url, isDiscovery: source.isDiscovered)
    }
    return actions
  }

  /// Records the result of a fetch attempt.
  mutating func take(_ answer: Result<[UInt8], HTTPClientError>, of attempt: Attempt, at moment: Moment) -> [Action] {
    let source = attempt.source
    // Ignore the result of an outdated attempt, as when the source was removed and added again.
    guard var entry = entries[source], entry.attempt == attempt.number else { return [] }
    var actions: [Action] = []
    do {
      let document = try answer.get()
      if attempt.isDiscovery { return begin(source, at: try source.discovered(in: document), isDiscovery: false) }
      let content = try kind.parse(document)
      let isChanged = entry.content.map { kind.differs($0, content) } ?? true
      if isChanged || entry.trouble != nil {
        actions.append(.tell(.good("the \(kind.name) of \(source) has \(kind.summary(content))")))
      }
      actions.append(.keep(document, source, isNew: entry.content != content))
      if isChanged { actions.append(.handOn) }
      entry.content = content
      entry.fetchedAt = moment.unixSeconds
      entry.trouble = nil
      entry.due = moment.now + entry.pace.pauseAfterAnswer(kind.hint(content) ?? kind.interval, &generator)
    } catch {
      entry.failures += 1
      let reason = "\(error)"
      if entry.trouble != reason {
        entry.trouble = reason
        let consequence = entry.content == nil ? kind.consequence : "the last good one holds"
        actions.append(.tell(.bad("the \(kind.name) of \(source) cannot be fetched, \(consequence): \(reason)")))
      }
      entry.due = moment.now + entry.pace.pauseAfterFailure(&generator)
    }
    entry.attempt = nil
    entries[source] = entry
    return actions + advance(to: moment)
  }

  /// Fetches a document that is known to be outdated, but at most once in `forcedRefreshInterval`.
  mutating func refreshNow(_ source: DocumentSource, at moment: Moment) -> [Action] {
    guard let entry = entries[source], entry.attempt == nil else { return [] }
    entries[source]?.due = min(entry.due, max(moment.now, entry.askedAt + FetchLimits.forcedRefreshInterval))
    return advance(to: moment)
  }

  // MARK: Time

  /// Returns the time until `advance` has work to do; nil if nothing is scheduled.
  func pause(at moment: Moment) -> Duration? {
    let expiries = entries.keys.compactMap { remainingSeconds(of: $0, at: moment) }.map { Duration.seconds($0) }
    let busy: [String?: Int] = underWay
    let dues = waiting.filter { busy[$0.key.namespace, default: 0] < FetchLimits.attemptsMax }.map { $0.value.due - moment.now }
    return (expiries + dues).min().map { max($0, .zero) }
  }

  private func remainingSeconds(of source: DocumentSource, at moment: Moment) -> Int64? {
    guard let entry = entries[source], entry.content != nil, let limit = kind.secondsMax, let since = entry.fetchedAt else {
      return nil
    }
    return since + limit - moment.unixSeconds
  }

  private var waiting: [DocumentSource: Entry] { entries.filter { $0.value.attempt == nil && conditions[$0.key] != .unused } }

  /// The number of running attempts by namespace. Each team counts apart, so its slow servers hold up nobody else.
  private var underWay: [String?: Int] {
    var counts: [String?: Int] = [:]
    for (source, entry) in entries where entry.attempt != nil { counts[source.namespace, default: 0] += 1 }
    return counts
  }

  private mutating func begin(_ source: DocumentSource, at url: HTTPURL, isDiscovery: Bool) -> [Action] {
    guard let limit = entries[source]?.limit else { return [] }
    attempts += 1
    entries[source]?.attempt = attempts
    return [.fetch(Attempt(number: attempts, source: source, url: url, limit: limit, isDiscovery: isDiscovery))]
  }
}
