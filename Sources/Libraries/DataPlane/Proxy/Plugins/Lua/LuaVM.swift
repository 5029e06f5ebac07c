import JOSE
import Primitives
import SnapshotModel
import Synchronization

/// One script in one interpreter. Each direction of a stream is a coroutine there. Only jobs of `queue` call it.
final class LuaVM: FilterVM {
  let instance: FilterInstance
  let queue: CallbackQueue
  /// Whether the script mentions `setBytes`. If not, it cannot change a body's length.
  let writesBodies: Bool
  private let isGuard: Bool
  private let environment: [String: String]
  /// nil once the script has exceeded a limit.
  private var state: LuaState?
  private let charge: MemoryCharge
  private var lastID = 0
  private var running: (filter: LuaFilter, direction: FilterDirection)?

  init(_ source: String, _ environment: [String: String], _ instance: FilterInstance, _ queue: CallbackQueue) throws {
    self.environment = environment
    self.instance = instance
    self.queue = queue
    charge = instance.makeCharge()
    writesBodies = source.contains("setBytes")
    isGuard = MissingLuaAPI.isGuard(source)
    queue.allow(FilterLimits.luaCallback.time)
    let mayGoOn = { [unowned self] in charge.allows(state?.memoryBytes ?? 0) && queue.awaitSlice() }
    let made = try LuaState(mayGoOn: mayGoOn) { [unowned self] in host($0) }
    state = made
    try call(made, ["load", source].map { Array($0.utf8) })
  }

  private func call(_ current: LuaState, _ arguments: LuaState.Strings) throws(LuaError) {
    do { try current.call(arguments) } catch { throw charge.refusal.map { LuaError(description: $0) } ?? error }
    if !charge.allows(current.memoryBytes), let refusal = charge.refusal { throw LuaError(description: refusal) }
  }

  func makeFilter() -> StreamFilter {
    lastID += 1
    return LuaFilter(self, id: Array(String(lastID).utf8))
  }

  func retire() {}

  /// Passes a stream's event to the script. If the VM fails, or has failed before, the stream is refused.
  func send(_ event: String, to filter: LuaFilter, _ direction: FilterDirection, _ values: LuaState.Strings = []) {
    running = (filter, direction)
    defer { running = nil }
    let name = direction == .request ? "request" : "response"
    queue.allow(FilterLimits.luaCallback.time)
    if let current = state {
      do { try call(current, [Array(event.utf8), filter.id, Array(name.utf8)] + values) } catch {
        state = nil
        charge.release()
        instance.failed(self, error.description)
      }
    }
    if state == nil { filter.fail(.close, with: .filterFailed) }
  }

  /// Answers a call from the prelude, whose first string names the operation. Operations on a stream go to the running filter.
  private func host(_ strings: LuaState.Strings) -> LuaState.Strings {
    var arguments = LuaArguments(rest: strings[...])
    switch arguments.text() {
    case "log": instance.log(FilterInstance.LogLevel(rawValue: arguments.number()) ?? .info, arguments.bytes())
    case "error": instance.report(failure: arguments.text())
    case "abort":
      instance.report(failure: arguments.text())
      // A client can provoke an error, as by omitting a header. So unlike in Envoy, no request passes a guard that has failed.
      if isGuard { running?.filter.fail(.close, with: .filterFailed) }
    case "verify": return [Array((Self.signatureProblem(&arguments) ?? "").utf8)]
    case "microseconds": return [Array(String(wallClockNanoseconds() / 1_000).utf8)]
    case "base64": return [Array(Base64.encode(arguments.bytes()).utf8)]
    case "from base64":
      let text = arguments.bytes()
      let padded = text + repeatElement(UInt8(ascii: "="), count: (4 - text.count % 4) % 4)
      return Base64.decode(padded.span).map { [$0] } ?? []
    case "is guard": return .truth(isGuard)
    case "getenv": return variable(arguments.text()).map { [Array($0.utf8)] } ?? []
    case "metric":
      let kind = arguments.number()
      let name = "lua_".utf8 + arguments.bytes()
      return metric { try $0.define(name, kind: kind) }
    case "metric value":
      let id = arguments.number()
      return metric { try $0.value(id) }
    case "increment":
      let id = arguments.number()
      let amount = Int64(arguments.text()) ?? 0
      return metric { try $0.increment(id, by: amount) }
    case "record":
      let id = arguments.number()
      let value = UInt64(arguments.text()) ?? 0
      return metric { try $0.record(id, value) }
    case let name: if let running { return running.filter.perform(name, &arguments, running.direction) }
    }
    return []
  }

  /// Looks up a variable for `os.getenv`, but never in the node's environment, which may hold secrets.
  private func variable(_ name: String) -> String? {
    environment[name]
      ?? SidecarVariable(rawValue: name)?.value(for: instance.workload, in: instance.worker.state.snapshot.settings.cluster)
  }

  /// Runs a metric operation, and returns its result as text, or no value on error.
  private func metric<Result: Sendable>(_ action: (inout PluginMetrics) throws -> Result) -> LuaState.Strings {
    (try? instance.store.metrics.withLock { try action(&$0) }).map { [Array("\($0)".utf8)] } ?? []
  }

  /// Nil for a valid signature.
  private static func signatureProblem(_ arguments: inout LuaArguments) -> String? {
    let name = arguments.text()
    guard let digest = SignatureKey.Digest(rawValue: name.lowercased()) else { return "\(name) is not supported." }
    guard let key = SignatureKey(arguments.bytes(), isPEM: false, isPrivate: false) else { return "invalid public key" }
    return key.verify(arguments.bytes(), of: arguments.bytes(), digest) ? nil : "Failed to verify digest."
  }
}

/// The arguments of a call to the host, read in their order.
struct LuaArguments {
  fileprivate var rest: ArraySlice<[UInt8]>

  var isEmpty: Bool { rest.isEmpty }

  mutating func bytes() -> [UInt8] { rest.popFirst() ?? [] }
  mutating func text() -> String { String(decoding: bytes(), as: UTF8.self) }
  mutating func number() -> UInt32 { UInt32(clamping: parseDecimal(bytes()) ?? 0) }
  /// Reads all remaining arguments as name and value pairs.
  mutating func pairs() -> [HeaderPair] { (0..<rest.count / 2).map { _ in (bytes(), bytes()) } }
}
