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

/// An actor that is told when others are gone (Akka's death watch; Erlang's monitors).
///
/// Each watch ends with exactly one `terminated`, or none once it is taken back or the watcher has ended. Replies that the
/// watched actor gave on the same link arrive before it. A broken link alone ends no watch: links break when certificates are
/// replaced or packets are lost, calls fail at once then, and whether the node is gone is for the membership to say. The
/// watch is made again on the next link and ends there if the actor has changed meanwhile.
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
    try actorSystem.watch(watched, for: .actor(ActorKey(id))) { [weak self] termination in
      guard let self else { return }
      // The task that has released the actor may serve a call, whose context must stay with it.
      Task.detached { await self.whenLocal { await $0.terminated(watched, because: termination) } }
    }
    return actor
  }

  /// Cancels the watch. `terminated` is not called for it, unless the notification is already in flight.
  public func unwatchTermination<Watched: DistributedActor>(of actor: Watched) where Watched.ID == MeshActorID {
    actorSystem.unwatch(actor.id, for: .actor(ActorKey(id)))
  }
}

/// A watch whose watcher is not an actor. `SocketActorSystem.unwatch` cancels it.
public struct ActorWatch: Hashable, Sendable {
  public let actor: MeshActorID
  let number: UInt64
}

/// The receiver of a termination notice.
enum Watcher: Hashable, Sendable {
  case actor(ActorKey)
  case closure(UInt64)
}
