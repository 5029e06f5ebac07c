import Primitives

extension ControlState {
  /// The state without the keys of tokens and gossip, for a copy that leaves the cluster.
  public var withoutKeys: ControlState {
    var state = self
    state.tokens = []
    state.rights.admissions.terms = [:]
    state.gossipKeys = []
    return state
  }

  /// The state that a new cluster of one node begins with when it is restored from this one.
  ///
  /// It restores the objects, their revisions and the addresses of services, but not the old cluster's CAs, nodes, tokens, keys or
  /// role holders. Epochs and indexes go on from where they were, so that none is used twice.
  ///
  /// - Parameters:
  ///   - file: the settings of the new cluster's file; those that are not the default replace the restored ones.
  ///   - rewriting: what an object's bytes become in the new cluster.
  public func restored(on node: NodeName, file: ClusterSettings = ClusterSettings(), rewriting: (RecordKey, [UInt8]) -> [UInt8])
    -> ControlState
  {
    var state = ControlState()
    state.applied = LogPosition(index: applied.index.next, term: applied.term.next ?? applied.term)
    state.revision = revision
    state.history = Digest(of: Array("restored".utf8) + history.bytes)
    state.configuration = ClusterConfiguration(voters: [node])
    for (key, object) in objects {
      let bytes = rewriting(key, object.bytes)
      state.objects[key] = ObjectRecord(bytes: bytes, created: object.created, version: object.version)
      state.objectBytes += bytes.count
    }
    for revision in revisions.all { state.revisions.append(revision.rewritten(rewriting)) }
    state.addresses = addresses
    state.auxiliary = auxiliary
    state.rights.isHardened = rights.isHardened
    state.rights.teams = rights.teams
    if !settings.isEmpty { state.settings = settings.changed(by: ClusterSettings().change(toward: file, last: nil)) }
    for role in Role.allCases { state.roles[role] = RoleState(epoch: roles[role].epoch) }
    return state
  }
}

extension ConfigurationRevision {
  fileprivate func rewritten(_ rewriting: (RecordKey, [UInt8]) -> [UInt8]) -> ConfigurationRevision {
    let changes = changes.map { change in
      Change(
        key: change.key,
        before: change.before.map {
          ObjectRecord(bytes: rewriting(change.key, $0.bytes), created: $0.created, version: $0.version)
        })
    }
    return ConfigurationRevision(number: number, previous: previous, author: author, changes: changes)
  }
}
