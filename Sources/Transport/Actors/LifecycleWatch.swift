import Distributed

/// Why a watched actor is gone.
public enum Termination: Hashable, Sendable {
  /// The actor has ended. Another may have its name by now, in this process of its node or in a later one.
  case ended
  /// The actor did not live on its node when the watch arrived.
  case absent
  /// The actor's node is dead or has left the cluster.
  case nodeGone
  /// The actor's node has reached its limit of watches, so this watch will never fire.
  case refused
}

/// An actor that is notified when other actors terminate, like Akka's death watch or Erlang's monitors.
///
/// Each watch ends with exactly one call of `terminated`, unless the watch is cancelled or the watcher ends first. Replies that
/// the watched actor sent on the same link arrive before that call.
///
/// A broken link does not prove that a node is gone, because links also break when certificates are replaced or packets are
/// lost. Calls on the link fail at once, but watches remain until the membership protocol reports the node as gone. A watch is
/// registered again on the next link, and fires then if the actor has ended or been replaced in the meantime.
public protocol LifecycleWatch: DistributedActor where ActorSystem == SocketActorSystem {
  /// Called once for each actor that this one watches and that is gone.
  func terminated(_ actor: MeshActorID, because termination: Termination) async
}

extension LifecycleWatch {
  /// Notifies this actor when `actor` terminates, or at once if it already has. Watching again has no effect.
  ///
  /// - Throws: `overloaded` when too many are watched, `nodeUnreachable` when no address of its node is known.
  @discardableResult
  public func watchTermination<Watched: DistributedActor>(of actor: Watched) throws(MeshError) -> Watched
  where Watched.ID == MeshActorID {
    let watched = actor.id
    try actorSystem.watch(watched, for: .actor(id)) { [weak self] termination in
      guard let self else { return }
      // The task that has released the actor may serve a call, whose context must stay with it.
      Task.detached { await self.whenLocal { await $0.terminated(watched, because: termination) } }
    }
    return actor
  }

  /// Cancels the watch. `terminated` is not called for it, unless the notification is already in flight.
  public func unwatchTermination<Watched: DistributedActor>(of actor: Watched) where Watched.ID == MeshActorID {
    actorSystem.unwatch(actor.id, for: .actor(id))
  }
}

/// A watch whose watcher is not an actor. `SocketActorSystem.unwatch` cancels it.
public struct ActorWatch: Hashable, Sendable {
  public let actor: MeshActorID
  let number: UInt64
}

/// The receiver of a termination notice.
enum Watcher: Hashable, Sendable {
  case actor(MeshActorID)
  case closure(UInt64)
}
