import Primitives
import WebAssembly

/// Bounds of plug-ins, scripts and external processors.
enum FilterLimits {
  /// The most patched routes that a worker caches. Callers can choose any port, so nothing else bounds the cache.
  static let patchedRoutes = 8192
  struct Budget {
    let instructions: UInt64
    /// The CPU time allowed.
    let time: Duration
  }

  /// The largest body that one filter may hold, unless a patch allows more. It exceeds gRPC's usual message limit of 4 MiB.
  /// A longer request gets 413, and a longer response 500.
  static let bodyBytes = 8 << 20
  /// A request body up to this length is collected and keeps a `content-length`, since some servers take no chunks.
  static let measuredBodyBytes: UInt64 = 1 << 20
  /// The part of a body that an external processor gets with `BUFFERED_PARTIAL`: the buffer limit of Envoy.
  static let partialBodyBytes = 1 << 20
  /// Bytes and fields of one header map, replaced ones included (Envoy has 1 MiB and 1,024 for one serialised map).
  static let headerBytes = 1 << 20
  static let headerFields = 4_096

  /// The budget of one callback, which blocks its VM's other streams. A WAF inspecting a large body needs a few hundred million
  /// instructions.
  static let callback = Budget(instructions: 1_000_000_000, time: .seconds(1))
  /// The budget for starting a plug-in, which may compile thousands of rules.
  static let start = Budget(instructions: 20_000_000_000, time: .seconds(10))
  /// The budget of one Lua callback. A Lua instruction does the work of about twenty WebAssembly instructions.
  static let luaCallback = Budget(instructions: 50_000_000, time: .seconds(1))
  /// How long a callback may run before it yields its worker thread.
  static let slice = Wasmtime.epoch
  /// The pause between two time slices, since serving a request takes several event loop iterations.
  static let slicePause: Duration = .milliseconds(1)
  /// A fiber's stack size, the same as a thread's. Only the part that is used takes memory.
  static let stackBytes = 8 << 20
  /// The delay before repeating a start that exceeded its budget, so that a looping start uses 3 % of a core.
  static let overrunStartPause: Duration = .seconds(300)
  /// The memory limit of one Lua VM, enough for several buffered bodies and their copies.
  static let luaMemoryBytes = 128 << 20
  /// The memory limit of all Lua VMs together, since each script has a VM per workload and worker thread.
  static let allLuaMemoryBytes = max(luaMemoryBytes, MemoryGauge.limit() / 4)
  /// Lua's stack limit: about 400 nested `gsub` callbacks, twice what PUC Lua allows. The other half is for host functions.
  static let luaStackBytes = stackBytes / 2
  /// How long a failure of a single stream stays in the node's status.
  static let failureShown: Duration = .seconds(300)

  /// How long a request waits for a module that is being fetched (Istio's time for a fetch).
  static let loadWait: Duration = .seconds(15)
  /// The pause before a failed VM is replaced. It doubles, so that a module that always loops leaves the worker to others.
  static let reloadBackoff = Backoff(from: .seconds(1), upTo: .seconds(30))

  /// The most calls in flight for one filter on one worker: enough for a burst of requests, but not for endless recursion.
  static let calls = 4_096
  static let callBytes = 128 << 20
  /// The default timeout for a filter's outgoing calls.
  static let callTime: Duration = .seconds(300)
  static let streamTime: Duration = .seconds(365 * 86_400)
  /// How often a full-duplex body polls whether its external processor has caught up.
  static let backlogPause: Duration = .milliseconds(2)
  /// How long a replaced plug-in may finish its work, and an external processor its stream (Envoy, `deferred_close_timeout`).
  static let closeWait: Duration = .seconds(5)

  /// Shared data and queues of one workload; an entry counts `entryOverheadBytes` more than its length.
  static let sharedBytes = 64 << 20
  static let entryOverheadBytes = 64
  static let queues = 256
  /// The most plug-in metrics for one workload. Plug-ins put label values into names, so each name is one series.
  static let metrics = 4_096
  static let nameBytes = 512
  /// Properties and filter state that filters set on one stream.
  static let propertyBytes = 1 << 20
  /// The limits on a stream's dynamic metadata. Scripts store both bodies there in order to log them.
  static let metadata = JSONValue.Limits(bytes: 2 * bodyBytes, depth: 64, values: 100_000)
  /// Attribute names that a worker keeps compiled.
  static let cachedAttributes = 512
  /// The most `expr_create` expressions in one VM. They lie outside its memory, and plug-ins create a few at configuration.
  static let expressions = 256
  /// The most DNS lookups in flight for one VM, since the resolver serves the whole node.
  static let lookups = 64

  /// Log lines of one filter and worker in a second, and bytes of each: a line for each request must not fill the disk.
  static let logLinesPerSecond = 100
  static let logLineBytes = 4_096
  /// The most bytes for one `random_get` call; runtimes use it for seeds.
  static let randomBytes = 1 << 16
}
