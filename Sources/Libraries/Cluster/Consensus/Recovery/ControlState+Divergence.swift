import Primitives

/// Compares two states whose histories may have parted, as after a rolled-back disk or a recovery.
extension ControlState {
  /// Whether this state can descend from `earlier`. The entries in between are unavailable, so it compares revisions.
  public func continues(_ earlier: ControlState) -> Bool {
    guard applied.index > earlier.applied.index else { return head == earlier.head }
    guard revision >= earlier.revision, trust.version >= earlier.trust.version, auxiliary.revision >= earlier.auxiliary.revision
    else { return false }
    return !remembers(earlier.revision) || objects(at: earlier.revision) == earlier.objects
  }

  /// Whether this state should replace a node's own diverged state. Coming from a leader is not enough, because a node rolled
  /// back to its initial single-node state is also a leader.
  public func outranks(_ own: ControlState) -> Bool {
    guard generation == own.generation else { return generation > own.generation }
    // If two surviving nodes each ran quorum recovery, exactly one must yield. The higher term wins, and then the lower voter name,
    // which is why the names are swapped in the comparison.
    if generation.number > 0, configuration.voters.count == 1, own.configuration.voters.count == 1,
      configuration.voters != own.configuration.voters
    {
      return (applied.term, own.configuration.voters[0]) > (own.applied.term, configuration.voters[0])
    }
    let keepsQuorumOfVoters = own.configuration.voters.count(where: configuration.isVoter) >= own.configuration.quorum
    let isFurtherInLog = applied.term > own.applied.term && applied.index > own.applied.index
    return keepsQuorumOfVoters || isFurtherInLog
  }

  /// The revisions of this state that the other one lacks, oldest first.
  public func revisions(lostIn other: ControlState) -> [ConfigurationRevision] {
    revisions.all.filter { revision in
      guard other.remembers(revision.number) else { return false }
      return revision.changes.contains {
        object($0.key, at: revision.number)?.bytes != other.object($0.key, at: revision.number)?.bytes
      }
    }
  }

  private func remembers(_ wanted: LogIndex) -> Bool { wanted >= (revisions.all.first?.previous ?? revision) }

  private func object(_ key: RecordKey, at wanted: LogIndex) -> ObjectRecord? {
    for later in revisions.all where later.number > wanted {
      let change = later.changes[later.changes.partitionPoint { $0.key < key }...].first
      if let change, change.key == key { return change.before }
    }
    return objects[key]
  }
}
