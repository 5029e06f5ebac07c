import Primitives

/// One watch: turns changes into the events of its selector, and writes them.
struct Watcher: Sendable {
  enum EventType: String {
    case added = "ADDED"
    case modified = "MODIFIED"
    case deleted = "DELETED"
    case bookmark = "BOOKMARK"
    case error = "ERROR"
  }

  struct Event {
    let type: EventType
    let object: APIObject
  }

  let user: APIUser
  let credential: APICredential
  let resource: Resource
  let selector: ObjectSelector
  let channel: any ResponseChannel
  /// The version to resume from; nil starts from the current state.
  let start: ResourceVersion?
  let wantsInitialEvents: Bool
  let wantsInitialBookmark: Bool
  let wantsBookmarks: Bool
  let duration: Duration
  private let representation: Representation
  private var hasSentColumns = false

  /// - Parameter secondsMax: the time until the client's certificate expires. The watch ends by then.
  init(
    _ request: ResourceRequest, of user: APIUser, _ credential: APICredential, channel: any ResponseChannel, secondsMax: Int64
  ) throws {
    self.user = user
    self.credential = credential
    let query = request.query
    resource = request.resource
    selector = try ObjectSelector(request)
    representation = try Representation(request)
    self.channel = channel
    wantsInitialBookmark = query.flag("sendInitialEvents")
    wantsBookmarks = query.flag("allowWatchBookmarks")
    // The version `0` asks for the current state.
    let version = query["resourceVersion"] ?? "0"
    start = version == "0" || wantsInitialBookmark ? nil : try ResourceVersion(parsing: version)
    wantsInitialEvents = wantsInitialBookmark || (version == "0" && query["sendInitialEvents"] == nil)
    guard let asked = Int64(query["timeoutSeconds"] ?? "0") else {
      throw StatusError(.badRequest, "timeoutSeconds is a whole number")
    }
    duration = .seconds(min(asked > 0 ? asked : KubernetesLimits.watchSecondsMax, secondsMax))
  }

  /// An object that starts or stops matching the selector is reported as ADDED or DELETED.
  func events(for changes: [APIChange]) -> [Event] {
    changes.compactMap { change in
      let old = change.old.flatMap { selector.matches($0) ? $0 : nil }
      if let new = change.new, selector.matches(new) { return Event(type: old == nil ? .added : .modified, object: new) }
      return old.map { Event(type: .deleted, object: APIObject($0.json, version: change.version, written: $0.written)) }
    }
  }

  /// The events with which the watch begins.
  func backlog(in cache: ResourceCache, _ mesh: MeshState) throws -> [Event] {
    guard let start else {
      let objects = wantsInitialEvents ? cache.objects.values.filter(selector.matches) : []
      return objects.sorted { ($0.version, $0.name) < ($1.version, $1.name) }.map { Event(type: .added, object: $0) }
    }
    guard let changes = cache.changes(after: start, in: mesh) else { throw Self.expired }
    // Objects of one Raft entry share a version, so the client is only known to have received the first of them.
    let events = events(for: changes)
    return events.first?.object.version == start ? Array(events.dropFirst()) : events
  }

  static let expired = StatusError(.expired, "too old resource version, or one of another node: list again")

  mutating func send(_ events: [Event], at now: Int64) {
    var bytes: [UInt8] = []
    for event in events {
      bytes += Self.line(event.type, representation.single(event.object, at: now, hasColumns: !hasSentColumns))
      hasSentColumns = true
    }
    if !bytes.isEmpty { channel.send(bytes) }
  }

  func sendBookmark(_ version: ResourceVersion, endsInitialEvents: Bool = false) {
    channel.send(Self.line(.bookmark, representation.bookmark(version, endsInitialEvents: endsInitialEvents)))
  }

  func send(_ error: StatusError) { channel.send(Self.line(.error, error.json.text)) }

  private static func line(_ type: EventType, _ object: [UInt8]) -> [UInt8] {
    var bytes = Array(#"{"type":"\#(type.rawValue)","object":"#.utf8)
    bytes += object
    bytes += "}\n".utf8
    return bytes
  }
}
