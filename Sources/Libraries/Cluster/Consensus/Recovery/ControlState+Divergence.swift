import Primitives

/// Compares two states whose histories may have parted, as after a rolled-back disk or a recovery.
extension ControlState {
  /// Whether this state can have grown out of that one. Without the entries in between, the revisions have to tell.
  public func continues(_ earlier: ControlState) -> Bool {
    guard applied.index > earlier.applied.index else { return head == earlier.head }
    guard revision >= earlier.revision, trust.version >= earlier.trust.version, auxiliary.revision >= earlier.auxiliary.revision
    else { return false }
    return !remembers(earlier.revision) || objects(at: earlier.revision) == earlier.objects
  }

  /// Whether a node gives up its own history for this one. A first node that was put back to the time when it was alone leads, too.
  public func outranks(_ own: ControlState) -> Bool {
    guard generation == own.generation else { return generation > own.generation }
    // Two survivors have each run the recovery, and exactly one has to give way.
    if generation.number > 0, configuration.voters.count == 1, own.configuration.voters.count == 1,
      configuration.voters != own.configuration.voters
    {
      return (applied.term, own.configuration.voters[0]) > (own.applied.term, configuration.voters[0])
    }
    return own.configuration.voters.count(where: configuration.isVoter) >= own.configuration.quorum
      || applied.term > own.applied.term && applied.index > own.applied.index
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

  private func remembers(_ wanted: LogIndex) -> Bool { wanted >= revisions.all.first?.previous ?? revision }

  private func object(_ key: RecordKey, at wanted: LogIndex) -> ObjectRecord? {
    for later in revisions.all where later.number > wanted {
      let change = later.changes[later.changes.partitionPoint { $0.key < key }...].first
      if let change, change.key == key { return change.before }
    }
    return objects[key]
  }
}
