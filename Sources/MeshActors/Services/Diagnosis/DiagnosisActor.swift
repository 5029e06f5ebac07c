import Distributed
import Transport

/// Provides this node's data for the report of `mesh-node cluster diagnose`.
public distributed actor DiagnosisActor: MeshActor {
  public static let name = "diagnosis"
  public static let targets = [
    MeshTarget("part(_:)", order: .concurrent) { (actor: DiagnosisActor, name: String) in try await actor.part(name) },
    MeshTarget("inspect(_:_:)", order: .concurrent) { (actor: DiagnosisActor, subject: String, question: [UInt8]) in
      try await actor.inspect(subject, question)
    },
  ]

  private let files: @Sendable (String) async throws -> [DiagnosisPart.File]
  private let inspection: @Sendable (String, [UInt8]) async throws -> [UInt8]

  /// - Parameter files: returns the files of a part of the report by its name, without secrets.
  public init(
    actorSystem: SocketActorSystem, files: @escaping @Sendable (String) async throws -> [DiagnosisPart.File],
    inspection: @escaping @Sendable (String, [UInt8]) async throws -> [UInt8]
  ) {
    self.files = files
    self.inspection = inspection
    self.actorSystem = actorSystem
  }

  public distributed func part(_ name: String) async throws -> DiagnosisPart { DiagnosisPart(files: try await files(name)) }

  /// Runs part of `explain` or `analyze` for another node. The request and response are JSON.
  public distributed func inspect(_ subject: String, _ question: [UInt8]) async throws -> [UInt8] {
    try await inspection(subject, question)
  }
}

/// A subset of the files of a `diagnose` report.
public struct DiagnosisPart: Codable, Sendable, Hashable {
  public var files: [File]

  public struct File: Codable, Sendable, Hashable {
    public var name: String
    public var text: String

    public init(name: String, text: String) {
      self.name = name
      self.text = text
    }
  }
}
