import Distributed
import Networking
import Synchronization

/// An actor that runs on its system's `LinkExecutor`. So do the functions and ordinary actors that its remote calls await.
public protocol LinkActor: MeshActor {}

extension LinkActor {
  public nonisolated var unownedExecutor: UnownedSerialExecutor { actorSystem.linkExecutor.serialExecutor }
}

/// Runs tasks and actors on the event loop thread that serves the links, so that a remote call wakes no other thread.
///
/// Use it only for code that takes microseconds and never blocks, because no frame is received while a job runs, not even a
/// heartbeat. Jobs run one at a time. After the loop has stopped, jobs run on the thread pool, so that no task is left waiting.
public final class LinkExecutor: TaskExecutor {
  private let queue: LinkJobs
  package var serialExecutor: UnownedSerialExecutor { queue.asUnownedSerialExecutor() }

  init(loop: EventLoop?) { queue = LinkJobs(loop: loop) }

  public func enqueue(_ job: consuming ExecutorJob) { queue.add(.task(UnownedJob(job), asUnownedTaskExecutor())) }
}

/// The queue of a `LinkExecutor`, and the executor of its actors. If one object had both roles, a task would be queued again at
/// every call of a function that is not isolated.
private final class LinkJobs: SerialExecutor {
  enum Job {
    case task(UnownedJob, UnownedTaskExecutor)
    case actor(UnownedJob)
  }

  private struct State {
    var waiting = ContiguousArray<Job>()
    var head = 0
    /// Whether a thread is running the queued jobs, or is about to.
    var isScheduled = false

    mutating func take() -> Job? {
      guard head < waiting.count else {
        isScheduled = false
        return nil
      }
      if head > max(SocketLimits.loopJobsPerTurn, waiting.count / 2) {
        waiting.removeFirst(head)
        head = 0
      }
      head += 1
      return waiting[head - 1]
    }
  }

  private let loop: EventLoop?
  private let state = Mutex(State())

  init(loop: EventLoop?) { self.loop = loop }

  func enqueue(_ job: consuming ExecutorJob) { add(.actor(UnownedJob(job))) }

  func isIsolatingCurrentContext() -> Bool? { loop?.isOnLoop }

  func add(_ job: Job) {
    let wasScheduled = state.withLock { state in
      state.waiting.append(job)
      return exchange(&state.isScheduled, with: true)
    }
    if !wasScheduled { schedule() }
  }

  private func schedule() {
    if loop?.postUnlessStopped({ self.run() }) != true { Task.detached { self.run() } }
  }

  /// Runs one loop iteration's batch of jobs, including those they enqueue, so that a call's jobs need no poll in between.
  private func run() {
    for _ in 0..<SocketLimits.loopJobsPerTurn {
      switch state.withLock({ $0.take() }) {
      case .task(let job, let executor): job.runSynchronously(on: executor)
      case .actor(let job): job.runSynchronously(on: asUnownedSerialExecutor())
      case nil: return
      }
    }
    schedule()
  }
}
