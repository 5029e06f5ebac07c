import Primitives

/// A snapshot on its way from the leader, complete up to `state.count` bytes.
struct ArrivingSnapshot: Sendable, Equatable {
  let position: LogPosition
  let configuration: ClusterConfiguration
  let digest: Digest
  let total: Int
  var state: [UInt8]

  init(_ chunk: SnapshotChunk) {
    position = chunk.position
    configuration = chunk.configuration
    digest = chunk.digest
    total = chunk.total
    state = []
  }

  func accepts(_ chunk: SnapshotChunk) -> Bool {
    chunk.position == position && chunk.digest == digest && chunk.total == total && chunk.configuration == configuration
  }
}

/// Log compaction and snapshot transfer (Raft thesis §5), one chunk in flight at a time.
extension Raft {
  mutating func compact(through index: LogIndex, _ state: [UInt8], _ digest: Digest?, into effects: inout [RaftEffect]) {
    let compacted: LogIndex = log.snapshot?.position.index ?? .zero
    guard index <= commitIndex, index > compacted, let term = log.term(at: index), state.count <= RaftLimits.snapshotBytesMax
    else { return }
    let snapshot = Snapshot(
      position: LogPosition(index: index, term: term), configuration: log.configuration(at: index), state: state,
      digest: digest ?? Digest(of: state))
    log.compact(to: snapshot, trailing: settings.trailingEntries)
    flush(into: &effects)
    pending.snapshot = snapshot
  }

  // MARK: Leader

  func startSnapshot(to peer: NodeName, _ progress: inout Progress, into effects: inout [RaftEffect]) {
    guard let snapshot = log.snapshot else { return }
    progress.state = .snapshot(snapshot.position, offset: 0, Progress.Questions())
    effects.append(chunk(of: snapshot, at: 0, bytesMax: chunkBytes, to: peer))
  }

  private var chunkBytes: Int { max(1, min(settings.chunkBytes, RaftLimits.chunkBytesMax)) }

  private func chunk(of snapshot: Snapshot, at offset: Int, bytesMax: Int, to peer: NodeName) -> RaftEffect {
    let end = min(snapshot.state.count, offset + bytesMax)
    let chunk = SnapshotChunk(
      position: snapshot.position, configuration: snapshot.configuration, digest: snapshot.digest,
      total: snapshot.state.count, offset: offset, bytes: Array(snapshot.state[offset..<end]))
    return .send(RaftMessage(cluster: cluster, term: term, body: .snapshotChunk(chunk)), to: peer)
  }

  /// Sends from where the follower waits; starts over when a newer snapshot has taken this one's place.
  private func sendChunk(bytesMax: Int, to peer: NodeName, _ progress: inout Progress, into effects: inout [RaftEffect]) {
    guard case .snapshot(let position, let offset, _) = progress.state, let snapshot = log.snapshot else { return }
    guard snapshot.position == position, offset <= snapshot.state.count else {
      return startSnapshot(to: peer, &progress, into: &effects)
    }
    effects.append(chunk(of: snapshot, at: offset, bytesMax: bytesMax, to: peer))
  }

  /// Sends an empty chunk behind the chunk in flight. The reply shows whether that chunk was lost or is only slow, which the reply
  /// to a heartbeat cannot, because heartbeats overtake chunks.
  func askAboutChunk(_ peer: NodeName, _ progress: inout Progress, into effects: inout [RaftEffect]) {
    guard case .snapshot(let position, let offset, var questions) = progress.state else { return }
    questions.afterChunk += 1
    progress.state = .snapshot(position, offset: offset, questions)
    sendChunk(bytesMax: 0, to: peer, &progress, into: &effects)
  }

  /// Handles the offset that a follower waits for. A new offset gets its chunk. An unchanged offset answers an empty chunk from
  /// `askAboutChunk`, and proves the chunk in flight lost only if that question was sent after the chunk.
  mutating func receiveSnapshotReply(
    at position: LogPosition, offset: Int, from peer: NodeName, at now: Instant, into effects: inout [RaftEffect]
  ) {
    guard case .leader(var leader) = state, var progress = leader.progress[peer] else { return }
    progress.heard(at: now)
    if case .snapshot(position, let sentOffset, var questions) = progress.state {
      let isLost: Bool = offset == sentOffset && questions.beforeChunk == 0 && questions.afterChunk > 0
      if offset != sentOffset || isLost {
        // The questions that are still unanswered now precede the chunk that is sent next. If a chunk only seems lost, both of
        // its copies are answered. To allow for the extra answer, the question that has shown the loss stays counted.
        let unanswered: Int = questions.beforeChunk + questions.afterChunk
        progress.state = .snapshot(position, offset: offset, Progress.Questions(beforeChunk: unanswered))
        sendChunk(bytesMax: chunkBytes, to: peer, &progress, into: &effects)
      } else {
        questions.beforeChunk = max(0, questions.beforeChunk - 1)
        progress.state = .snapshot(position, offset: offset, questions)
      }
    }
    leader.progress[peer] = progress
    state = .leader(leader)
  }

  // MARK: Follower

  mutating func receiveChunk(_ chunk: SnapshotChunk, from peer: NodeName, into effects: inout [RaftEffect]) {
    guard case .follower = state else { return }
    guard chunk.position.index > commitIndex else {
      return send(.appendReply(.matched(commitIndex)), to: peer, into: &effects)
    }
    guard chunk.total <= RaftLimits.snapshotBytesMax, chunk.bytes.count <= RaftLimits.chunkBytesMax else { return }
    var arriving = ArrivingSnapshot(chunk)
    if let known = arrivingSnapshot, known.accepts(chunk) { arriving = known }
    if chunk.offset == arriving.state.count, chunk.bytes.count <= arriving.total - arriving.state.count {
      arriving.state += chunk.bytes
    }
    let isComplete = arriving.state.count == arriving.total
    arrivingSnapshot = isComplete ? nil : arriving
    if isComplete {
      install(arriving, from: peer, into: &effects)
    } else {
      send(.snapshotReply(at: arriving.position, offset: arriving.state.count), to: peer, into: &effects)
    }
  }

  private mutating func install(_ arrived: ArrivingSnapshot, from peer: NodeName, into effects: inout [RaftEffect]) {
    let snapshot = Snapshot(
      position: arrived.position, configuration: arrived.configuration, state: arrived.state, digest: arrived.digest)
    guard snapshot.isIntact else {
      return send(.snapshotReply(at: arrived.position, offset: 0), to: peer, into: &effects)
    }
    if log.holds(snapshot.position) {
      // The log already has the snapshot's last entry, so only advance the commit index (Raft thesis §5.1).
      advanceCommit(to: snapshot.position.index, into: &effects)
    } else {
      flush(into: &effects)
      noteArrival()
      log.reset(to: snapshot)
      commitIndex = snapshot.position.index
      admit(decided: snapshot.position.term)
      heal()
      pending.snapshot = snapshot
      pending.resetsLog = true
      flush(into: &effects)
      effects.append(.installSnapshot(snapshot))
      effects.append(.configurationChanged(snapshot.configuration, at: snapshot.position.index))
    }
    send(.appendReply(.matched(snapshot.position.index)), to: peer, into: &effects)
  }
}
