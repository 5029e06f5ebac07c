import FeatureSupport
import Synchronization

/// Starts a node's components in the order of their list, stops them in the opposite one, and owns the node's background tasks.
final class RunningComponents: Sendable {
  /// Empty before start and after stop, since components retain the node.
  private let list: Mutex<[any NodeComponent]> = Mutex([])
  private let tasks: Mutex<[Task<Void, Never>]> = Mutex([])

  var all: [any NodeComponent] { list.withLock { $0 } }

  func use(_ components: [any NodeComponent]) { list.withLock { $0 = components } }

  func start(_ phase: StartPhase) async {
    for component in all where component.startPhase == phase {
      await component.start()
      // A lower priority than the tasks that answer commands, which do not wait for a compilation.
      keep(Task(priority: .medium) { await component.run() })
    }
  }

  /// Keeps a task, to cancel it together with those of the components.
  func keep(_ task: Task<Void, Never>) { tasks.withLock { $0.append(task) } }

  func cancelTasks() {
    for task in tasks.withLock({ $0 }) { task.cancel() }
  }

  func stop(_ phase: StopPhase) async {
    for component in all.reversed() { await component.stop(phase) }
  }

  func release() { use([]) }
}
