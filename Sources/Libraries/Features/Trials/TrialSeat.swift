import Consensus
import Primitives

/// Decides whether this process serves the trial's change. It can revert to the stored configuration without a leader.
public struct TrialSeat: Sendable {
  private let node: NodeName
  private let life: UInt64
  private var beginning: LogIndex?
  private var served: (trial: Trial, until: Instant)?

  /// - Parameter life: the incarnation of the process.
  public init(node: NodeName, life: UInt64) {
    self.node = node
    self.life = life
  }

  /// The trial to serve now. One that has been given up never comes back.
  public mutating func trial(in control: ControlState, at now: Instant) -> Trial? {
    let records = TrialRecords(control)
    if records.beginning != beginning {
      beginning = records.beginning
      served = nil
      if let trial = records.running, trial.lives[node] == life {
        served = (trial, now + .seconds(trial.seconds) + TrialLimits.grace)
      }
    }
    if let (trial, until) = served, now >= until || trial.changedObject(in: control) != nil { served = nil }
    return served?.trial
  }
}
