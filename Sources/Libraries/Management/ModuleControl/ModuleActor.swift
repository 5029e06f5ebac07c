import Distributed
import MeshActors
import Transport

/// Passes WebAssembly modules to other nodes, so that the cluster fetches each once.
public distributed actor ModuleActor: MeshActor {
  public static let name = "modules"
  public static let targets = [
    MeshTarget("part(_:_:)", order: .concurrent) { (actor: ModuleActor, key: String, offset: Int) in
      try await actor.part(key, offset)
    },
    MeshTarget("meshWidePart(_:_:)", order: .concurrent) { (actor: ModuleActor, key: String, offset: Int) in
      try await actor.meshWidePart(key, offset)
    },
  ]
  /// The names of these calls in released versions. They are frozen, although the module in them has changed.
  public static let wireNames = [
    "part(_:_:)": "$s10MeshActors11ModuleActorC4partyAA0C4PartVSS_SitYaKFTE",
    "meshWidePart(_:_:)": "$s10MeshActors11ModuleActorC12meshWidePartyAA0cG0VSS_SitYaKFTE",
  ]

  private let loader: WasmModuleLoader

  public init(loader: WasmModuleLoader, actorSystem: SocketActorSystem) {
    self.loader = loader
    self.actorSystem = actorSystem
  }

  public distributed func part(_ key: String, _ offset: Int) async throws -> ModulePart { await loader.part(key, at: offset) }

  /// Returns a chunk of a private image used in the root namespace. Worker nodes run it but do not get its pull Secret.
  public distributed func meshWidePart(_ key: String, _ offset: Int) async throws -> ModulePart {
    await loader.meshWidePart(key, at: offset)
  }
}

/// A node's answer about a module.
public struct ModulePart: Codable, Sendable {
  /// The digest of the whole module; nil when the node does not have it.
  var digest: String?
  /// The bytes from the requested offset on; empty at the end of the module.
  var bytes: [UInt8] = []
  /// The node has failed to get the module, so others should not wait for it.
  var hasFailed = false
}
