import Cluster
import HTTPClient
import Networking
import Primitives

/// Performs the actions of a `DocumentCache`: fetches documents, saves them to disk, and publishes changes.
actor DocumentFetcher<Content: Equatable & Sendable> {
  /// Fetches a source's document with a timeout.
  typealias Fetch = @Sendable (HTTPURL, DocumentSource, Duration) async throws(HTTPClientError) -> [UInt8]
  typealias Contents = [DocumentSource: Content]

  private var cache: DocumentCache<Content>
  private let files: DocumentFiles
  private let fetch: Fetch
  private let unixSeconds: @Sendable () -> Int64
  private let tell: @Sendable (Notice) -> Void
  private let changed: @Sendable (_ contents: Contents, _ version: UInt64) async -> Void
  private var version: UInt64 = 0
  /// The running fetches, by the numbers of their attempts.
  private var fetchTasks: [UInt64: Task<Void, Never>] = [:]
  private var alarm: Task<Void, Never>?
  private var hasBegun = false
  private var isClosed = false

  /// - Parameters:
  ///   - files: where documents are kept for the next start.
  ///   - changed: gets all contents after each change. Calls may overtake each other, but later ones have higher versions.
  init(
    _ kind: DocumentKind<Content>, files: DocumentFiles, seed: UInt64, fetch: @escaping Fetch,
    unixSeconds: @escaping @Sendable () -> Int64, tell: @escaping @Sendable (Notice) -> Void,
    changed: @escaping @Sendable (_ contents: Contents, _ version: UInt64) async -> Void
  ) {
    cache = DocumentCache(kind, seed: seed)
    self.files = files
    self.fetch = fetch
    self.unixSeconds = unixSeconds
    self.tell = tell
    self.changed = changed
  }

  var statuses: [DocumentStatus<Content>] { cache.statuses }

  /// Replaces the set of wanted documents, each with its timeout per attempt. Returns once the saved copies of the new ones have
  /// been published.
  func want(_ sources: [DocumentSource: Duration], conditions: [DocumentSource: FetchCondition] = [:]) async {
    let isChange = !hasBegun || sources != cache.wanted || conditions != cache.conditions
    guard !isClosed, isChange else { return }
    hasBegun = true
    var kept: [DocumentSource: (document: [UInt8], unixSeconds: Int64)] = [:]
    for source in sources.keys where cache.wanted[source] == nil {
      do { kept[source] = try files.load(source) } catch { tell(cache.unusable(source, error)) }
    }
    files.keepOnly(sources.keys)
    await carryOut(cache.want(sources, kept: kept, conditions: conditions, at: moment))
  }

  func refreshNow(_ source: DocumentSource) async { await carryOut(cache.refreshNow(source, at: moment)) }

  /// Returns once each new document has been fetched and published, or has failed once. False if there are no contents.
  ///
  /// - Parameter isOfTeam: whether a document belongs to a team. Such a document is waited for only briefly.
  func settle(isOfTeam: @Sendable (DocumentSource) -> Bool) async -> Bool {
    while !isClosed, !Task.isCancelled,
      let fetchTask = cache.firstAttempts.filter({ !isOfTeam($0.key) }).values.compactMap({ fetchTasks[$0] }).first
    {
      await fetchTask.value
    }
    let end: ContinuousClock.Instant = .now + FetchLimits.teamSettleTime
    while !isClosed, !Task.isCancelled, !cache.firstAttempts.isEmpty, ContinuousClock.now < end {
      try? await Task.sleep(for: FetchLimits.teamSettleTime / 100)
    }
    let contents = cache.contents
    // Publish the contents here too, since the last attempt to finish may still be publishing them.
    if !contents.isEmpty { await changed(contents, version) }
    return !contents.isEmpty
  }

  func close() {
    isClosed = true
    alarm?.cancel()
    for fetchTask in fetchTasks.values { fetchTask.cancel() }
  }

  private var moment: DocumentCache<Content>.Moment {
    DocumentCache<Content>.Moment(now: EventLoop.monotonicNow(), unixSeconds: unixSeconds())
  }

  private func carryOut(_ actions: [DocumentCache<Content>.Action]) async {
    guard !isClosed else { return }
    for (number, fetchTask) in fetchTasks where !cache.awaits(number) {
      fetchTask.cancel()
      fetchTasks[number] = nil
    }
    for action in actions {
      switch action {
      case .fetch(let attempt): fetchTasks[attempt.number] = Task { await self.ask(attempt) }
      case .keep(let document, let source, let isNew): keep(document, of: source, isNew: isNew)
      case .tell(let notice): tell(notice)
      case .handOn: break
      }
    }
    setAlarm()
    guard actions.contains(.handOn) else { return }
    version += 1
    await changed(cache.contents, version)
  }

  private func ask(_ attempt: DocumentCache<Content>.Attempt) async {
    let answer: Result<[UInt8], HTTPClientError>
    do throws(HTTPClientError) { answer = .success(try await fetch(attempt.url, attempt.source, attempt.limit)) } catch {
      answer = .failure(error)
    }
    guard !Task.isCancelled else { return }
    fetchTasks[attempt.number] = nil
    await carryOut(cache.take(answer, of: attempt, at: moment))
  }

  private func keep(_ document: [UInt8], of source: DocumentSource, isNew: Bool) {
    if !isNew, files.renew(source) { return }
    do throws(FileError) { try files.keep(document, of: source) } catch {
      tell(.bad("what was fetched of \(source) cannot be kept for the next start: \(error)"))
    }
  }

  private func setAlarm() {
    alarm?.cancel()
    alarm = cache.pause(at: moment).map { pause in
      Task {
        do { try await Task.sleep(for: pause) } catch { return }
        await self.wake()
      }
    }
  }

  private func wake() async {
    guard !Task.isCancelled else { return }
    // This task is the alarm. Clear it, so that `setAlarm` does not cancel it while it publishes the contents.
    alarm = nil
    await carryOut(cache.advance(to: moment))
  }
}
