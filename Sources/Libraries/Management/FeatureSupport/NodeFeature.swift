/// A feature of the control plane with a target of its own. Its initialiser takes the parts of the node that it uses.
///
/// A feature's `SnapshotInput` is not part of this protocol: the publisher needs its inputs before any feature can be made, and
/// their order matters for security. `NodeParts.snapshots` lists them.
package protocol NodeFeature: Sendable {
  /// What the feature does in the background. Its place in the node's list of components decides when it starts and stops.
  var component: any NodeComponent { get }
  var handlers: [AdminHandler<Void>] { get }
}

extension NodeFeature {
  package var handlers: [AdminHandler<Void>] { [] }
}
