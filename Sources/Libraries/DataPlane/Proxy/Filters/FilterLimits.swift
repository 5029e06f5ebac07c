import Primitives
import WebAssembly

/// Bounds of plug-ins, scripts and external processors.
enum FilterLimits {
  /// Patched routes that one worker keeps. Callers choose the ports that they call, so there is no other bound.
  static let patchedRoutes = 8192
  struct Budget {
    let instructions: UInt64
    /// Of the CPU.
    let time: Duration
  }

  /// A body that one filter holds unless a patch allows more: above gRPC's usual message limit of 4 MiB. Beyond it a request gets
  /// 413, a response 500.
  static let bodyBytes = 8 << 20
  /// A request body up to this length is collected and keeps a `content-length`, since some servers take no chunks.
  static let measuredBodyBytes: UInt64 = 1 << 20
  /// The part of a body that an external processor gets with `BUFFERED_PARTIAL`: the buffer limit of Envoy.
  static let partialBodyBytes = 1 << 20
  /// Bytes and fields of one header map, replaced ones included (Envoy has 1 MiB and 1,024 for one serialised map).
  static let headerBytes = 1 << 20
  static let headerFields = 4_096

  /// One callback holds up the other streams of its VM. A firewall that inspects a large body needs some hundred million
  /// instructions.
  static let callback = Budget(instructions: 1_000_000_000, time: .seconds(1))
  /// Starting a plug-in may compile thousands of rules.
  static let start = Budget(instructions: 20_000_000_000, time: .seconds(10))
  /// A Lua instruction does the work of some twenty of WebAssembly.
  static let luaCallback = Budget(instructions: 50_000_000, time: .seconds(1))
  /// How long a callback keeps its worker from other work.
  static let slice = Wasmtime.epoch
  /// Between two slices: a request takes several turns of the loop.
  static let slicePause: Duration = .milliseconds(1)
  /// Of a fiber, as of a thread. Only the part that is used takes memory.
  static let stackBytes = 8 << 20
  /// How long a start that has passed its limit is not repeated: one that loops then takes 3 % of a core.
  static let overrunStartPause: Duration = .seconds(300)
  /// Room for several buffered bodies and their copies.
  static let luaMemoryBytes = 128 << 20
  /// Each script has a VM for each workload and worker, and all of them together must leave the node its memory.
  static let allLuaMemoryBytes = max(luaMemoryBytes, MemoryGauge.limit() / 4)
  /// Some 400 nested callbacks of `gsub`, twice what PUC Lua allows. The other half of the stack is for the host's functions.
  static let luaStackBytes = stackBytes / 2
  /// How long a failure of a single stream stays in the node's status.
  static let failureShown: Duration = .seconds(300)

  /// How long a request waits for a module that is being fetched (Istio's time for a fetch).
  static let loadWait: Duration = .seconds(15)
  /// The pause before a failed VM is replaced. It doubles, so that a module that always loops leaves the worker to others.
  static let reloadBackoff = Backoff(from: .seconds(1), upTo: .seconds(30))

  /// Calls of one filter under way on one worker: one for each request of a burst, but no endless recursion.
  static let calls = 4_096
  static let callBytes = 128 << 20
  /// For calls that name no time limit.
  static let callTime: Duration = .seconds(300)
  static let streamTime: Duration = .seconds(365 * 86_400)
  /// A full-duplex body waits this long before it looks again whether its processor has caught up.
  static let backlogPause: Duration = .milliseconds(2)
  /// How long a replaced plug-in may finish its work, and an external processor its stream (Envoy, `deferred_close_timeout`).
  static let closeWait: Duration = .seconds(5)

  /// Shared data and queues of one workload; an entry counts `entryOverheadBytes` more than its length.
  static let sharedBytes = 64 << 20
  static let entryOverheadBytes = 64
  static let queues = 256
  /// Of one workload. Plug-ins put label values into names, so each is one series.
  static let metrics = 4_096
  static let nameBytes = 512
  /// Properties and filter state that filters set on one stream.
  static let propertyBytes = 1 << 20
  /// The metadata of one stream, and the shape of one value. Scripts put both bodies there to have them logged.
  static let metadata = JSONValue.Limits(bytes: 2 * bodyBytes, depth: 64, values: 100_000)
  /// Attribute names that a worker keeps compiled.
  static let cachedAttributes = 512
  /// Of `expr_create` in one VM: they lie outside its memory, and plug-ins make a few when they are configured.
  static let expressions = 256
  /// Names that one VM waits for: the resolver serves the whole node.
  static let lookups = 64

  /// Log lines of one filter and worker in a second, and bytes of each: a line for each request must not fill the disk.
  static let logLinesPerSecond = 100
  static let logLineBytes = 4_096
  /// Of one `random_get`; runtimes ask for seeds.
  static let randomBytes = 1 << 16
}
