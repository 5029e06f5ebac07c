import Networking
import Synchronization

// Shared data, queues and metrics.
extension HostCall {
  var store: FilterStore { machine.instance.store }

  mutating func getSharedData() throws {
    let key = try bytes()
    let entry = try found(store.data(key))
    try put(bytes: entry.value)
    try put(entry.version)
  }

  mutating func registerQueue() throws {
    // Other workers hold the closure, and must not keep the VM.
    let ready: (UInt32) -> Void = { [weak machine] id in
      machine?.queue.run { machine?.call(.queueReady, WasmVM.rootContext, Int(id)) }
    }
    let bound = LoopBound(ready, on: machine.instance.worker.loop)
    let id = try store.registerQueue(bytes()) { id in bound.loop.post { bound.value(id) } }
    try put(id)
  }

  mutating func resolveQueue() throws {
    // The first argument is a VM's id, which Istio leaves empty for all.
    _ = try bytes()
    let name = try bytes()
    try put(found(store.queue(named: name)))
  }

  mutating func enqueue() throws {
    let id = number()
    try store.enqueue(bytes(), to: id)
  }

  mutating func defineMetric() throws {
    let store = store
    let kind = number()
    let name = try bytes()
    try put(store.metrics.withLock { try $0.define(name, kind: kind) })
  }

  mutating func incrementMetric() throws {
    let store = store
    let id = number()
    let offset = Int64(bitPattern: wideNumber())
    try store.metrics.withLock { try $0.increment(id, by: offset) }
  }

  mutating func recordMetric() throws {
    let store = store
    let id = number()
    let value = wideNumber()
    try store.metrics.withLock { try $0.record(id, value) }
  }

  mutating func getMetric() throws {
    let store = store
    let id = number()
    try put(store.metrics.withLock { try $0.value(id) })
  }
}
