import Networking

/// The `attach` commands that bring a host's programs into the mesh.
public struct AdoptionPlan: Encodable, Sendable {
  public struct Port: Encodable, Hashable, Sendable {
    public let number: UInt16
    /// `auto`, `tcp` or `tls`
    public let `protocol`: String
  }

  public struct Step: Encodable, Sendable {
    public let kind: HostSurvey.Program.Kind
    /// The unit or container.
    public let program: String
    /// Also the name of its service account.
    public let service: String
    public let ports: [Port]
    /// The arguments for `mesh-node`.
    public let arguments: [String]
    /// Warnings about what adopting the program would break.
    public let warnings: [String]
    /// The addresses that may serve HTTP, where the restarted service could be listening before it is ready.
    public let possibleHTTPPorts: [SocketAddress]
    /// Whether the command has run and the workload is healthy.
    public var done = false

    private enum CodingKeys: CodingKey { case kind, program, service, ports, arguments, warnings, done }
  }

  public struct Skipped: Encodable, Sendable {
    public let program: String
    public let reason: String
  }

  /// In the order in which they are to run: servers before their callers.
  public var steps: [Step] = []
  public var skipped: [Skipped] = []
  /// Addresses that this host has, or may get, besides its node's.
  public var floatingAddresses: [String] = []
  /// Warnings that apply to the whole host.
  public var warnings: [String] = []
}

/// The operator's options for adopting a host's programs. Program names are those of `attach`; the `.service` suffix is optional.
public struct AdoptionOptions: Sendable {
  /// Adopt only these programs, even if the planner would skip them; if empty, the planner chooses.
  public var only: [String] = []
  public var except: [String] = []
  /// Service names, by program.
  public var names: [String: String] = [:]
  /// Further arguments of every command.
  public var options: [String] = []
  /// Whether the commands need `--service-account`, because `attach` would not take the service's name by itself.
  public var namesAccounts: Bool = false

  public init() {}
}
