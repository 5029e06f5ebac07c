extension WorkloadRegistryEntry {
  private static let crashLabel = Label(key: "mesh-node.io/crashed", value: "true")

  public var hasCrashed: Bool { health == .leaving && labels == [Self.crashLabel] }

  /// The entry that remains after a workload crashes. It counts as leaving, and no service selects it.
  public var crashed: WorkloadRegistryEntry {
    WorkloadRegistryEntry(
      name: name, namespace: namespace, service: service, serviceAccount: serviceAccount, labels: [Self.crashLabel],
      address: address, ports: [], locality: locality, weight: weight, health: .leaving, isGateway: false,
      createdAtMilliseconds: createdAtMilliseconds)
  }
}
