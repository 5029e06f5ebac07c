import AdminProtocol
import Cluster
import Consensus
import FeatureSupport
import HTTPServer
import MeshObjects
import Primitives

/// Streams objects as they are added, changed and deleted.
struct ObjectWatch {
  let cluster: ClusterRuntime
  let catchingUp: StartupCatchUp
  let configurationReader: ConfigurationReader

  /// Sends every object that is asked for as added, then each change as soon as this node has it.
  func watch(_ query: QueryParameters, on exchange: HTTPExchange) throws {
    let filter = try ObjectFilter(query)
    exchange.stream { await send(filter, to: exchange) }
  }

  private func send(_ filter: ObjectFilter, to exchange: HTTPExchange) async {
    _ = await catchingUp.isDone()
    var sent = SentObjects()
    for await _ in cluster.changes() {
      let control = cluster.view.control
      guard sent.isBehind(control) else { continue }
      for event in sent.catchUp(with: control, filter, await configurationReader.objectStatus()) {
        exchange.send(json: event)
      }
    }
  }

}

/// The objects that a watcher has been sent.
private struct SentObjects {
  private var objects: [RecordKey: StoredObjectInfo] = [:]
  private var revision: LogIndex?
  /// Tracked separately, because allocating an address to a host creates no revision.
  private var addresses = AddressTable()

  func isBehind(_ control: ControlState) -> Bool { revision != control.revision || addresses != control.addresses }

  /// The events to send now: each revision since the last call in order, and within one revision in the order of keys. A slow
  /// watcher also hears of objects that came and went meanwhile, as far back as the history goes.
  mutating func catchUp(
    with control: ControlState, _ filter: ObjectFilter, _ status: ObjectStatus
  ) -> [ObjectEvent] {
    defer {
      revision = control.revision
      addresses = control.addresses
    }
    let ofRevisions = revisionEvents(in: control, filter, status)
    if addresses == control.addresses { return ofRevisions }
    return ofRevisions + addressEvents(in: control, status)
  }

  /// The events of each revision since the last call. On the first call, or if the history does not cover those revisions,
  /// compares what the watcher has with the present objects instead.
  private mutating func revisionEvents(
    in control: ControlState, _ filter: ObjectFilter, _ status: ObjectStatus
  ) -> [ObjectEvent] {
    guard let revision, let later = control.revisions.later(than: revision), later.last?.number == control.revision else {
      return events(Set(objects.keys).union(control.objects.keys), in: control.objects, filter, status)
    }
    return later.flatMap { step in
      events(Set(step.changes.map(\.key)), in: control.objects(at: step.number) ?? control.objects, filter, status)
    }
  }

  /// The objects whose allocated addresses are new or have changed since they were sent to the watcher.
  private mutating func addressEvents(in control: ControlState, _ status: ObjectStatus) -> [ObjectEvent] {
    var events: [ObjectEvent] = []
    for key in objects.keys.sorted() where key.kind == ObjectKind.serviceEntry.rawValue {
      guard let stored = control.objects[key], let object = StoredObjectInfo(key, stored, status),
        object.addresses != objects[key]?.addresses
      else { continue }
      objects[key] = object
      events.append(ObjectEvent(type: .modified, object: object))
    }
    return events
  }

  /// Returns the events that bring the watcher up to `state` for these keys, deletions first, and records them as sent.
  private mutating func events(
    _ keys: Set<RecordKey>, in state: ObjectTable, _ filter: ObjectFilter,
    _ status: ObjectStatus
  ) -> [ObjectEvent] {
    var events: [ObjectEvent] = []
    let ordered = keys.sorted()
    for key in ordered where state[key] == nil {
      if let gone = objects.removeValue(forKey: key) { events.append(ObjectEvent(type: .deleted, object: gone)) }
    }
    for key in ordered where filter.admits(key) {
      guard let stored = state[key] else { continue }
      let lastSent = objects[key]
      if lastSent?.resourceVersion == stored.version.number { continue }
      guard let object = StoredObjectInfo(key, stored, status) else { continue }
      objects[key] = object
      // The object was deleted and recreated between two checks, so send both events.
      if let lastSent, lastSent.creationIndex != object.creationIndex {
        events.append(ObjectEvent(type: .deleted, object: lastSent))
        events.append(ObjectEvent(type: .added, object: object))
      } else {
        events.append(ObjectEvent(type: lastSent == nil ? .added : .modified, object: object))
      }
    }
    return events
  }
}
