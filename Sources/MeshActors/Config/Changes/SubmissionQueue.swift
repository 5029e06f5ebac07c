import Transport

/// Serialises the validation and proposal of changes, in order of arrival.
///
/// An actor is free for others while it awaits; changes that read the same state would overtake and refuse each other.
struct SubmissionQueue {
  private var isTaken = false
  private var waiting: [CheckedContinuation<Void, Never>] = []

  /// Takes the lock if it is free. On false, the caller must queue with `wait`.
  mutating func tryTake() throws(MeshError) -> Bool {
    guard isTaken else {
      isTaken = true
      return true
    }
    guard waiting.count < ConfigurationLimits.submissionsWaitingMax else {
      throw MeshError(
        .overloaded, "\(ConfigurationLimits.submissionsWaitingMax) changes wait already; try again later", retryable: true)
    }
    return false
  }

  mutating func wait(_ continuation: CheckedContinuation<Void, Never>) { waiting.append(continuation) }

  /// Passes the lock to the change that has waited longest.
  mutating func leave() {
    guard !waiting.isEmpty else {
      isTaken = false
      return
    }
    waiting.removeFirst().resume()
  }
}
