// The wire names of remote calls in released versions, which are the identifiers that the Swift compiler generated.
//
// The strings are frozen, whatever is renamed or moved. A new call needs no line here: it travels under its readable name.
// An actor of another target lists its released names itself.

extension CertificateAuthorityActor {
  public static let wireNames = [
    "issueNodeCertificate(request:)":
      "$s10MeshActors25CertificateAuthorityActorC09issueNodeC07requestAA06IssuedC0VSays5UInt8VG_tYaKFTE",
    "issueWorkloadCertificate(request:row:)":
      "$s10MeshActors25CertificateAuthorityActorC013issueWorkloadC07request3rowAA06IssuedC0VSays5UInt8VG_AKtYaKFTE",
  ]
}

extension ConfigActor {
  public static let wireNames = [
    "submit(_:)": "$s10MeshActors11ConfigActorC6submityAA0C5ReplyVAA0C6ChangeVYaKFTE",
    "propose(_:)": "$s10MeshActors11ConfigActorC7proposeyAA13ProposalReplyVSays5UInt8VGYaKFTE",
    "propose(_:for:)": "$s10MeshActors11ConfigActorC7propose_3forAA13ProposalReplyVSays5UInt8VG_SStYaKFTE",
    "decidedRevision()": "$s10MeshActors11ConfigActorC15decidedRevisions6UInt64VyYaKFTE",
    "decidedStoreRevision()": "$s10MeshActors11ConfigActorC20decidedStoreRevisions6UInt64VyYaKFTE",
    "secretsKey()": "$s10MeshActors11ConfigActorC10secretsKeySays5UInt8VGyYaKFTE",
  ]
}

extension CredentialActor {
  public static let wireNames = [
    "token(_:_:)": "$s10MeshActors15CredentialActorC5tokenySays5UInt8VGSaySSG_AGtYaKFTE",
    "secrets(_:)": "$s10MeshActors15CredentialActorC7secretsySay7Cluster14BorrowedSecretVGAA0H7RequestVYaKFTE",
  ]
}

extension DiagnosisActor {
  public static let wireNames = [
    "part(_:)": "$s10MeshActors14DiagnosisActorC4partyAA0C4PartVSSYaKFTE",
    "inspect(_:_:)": "$s10MeshActors14DiagnosisActorC7inspectySays5UInt8VGSS_AGtYaKFTE",
  ]
}

extension DiscoveryActor {
  public static let wireNames = ["registryDigest()": "$s10MeshActors14DiscoveryActorC14registryDigests6UInt64VyYaKFTE"]
}

extension JoinSecretActor {
  public static let wireNames = [
    "present(knowing:)": "$s10MeshActors15JoinSecretActorC7present7knowingSays5UInt8VGAH_tYaKFTE",
    "prepare(_:)": "$s10MeshActors15JoinSecretActorC7prepareySbSays5UInt8VGYaKFTE",
    "share()": "$s10MeshActors15JoinSecretActorC5shareSays5UInt8VGyYaKFTE",
    "keep(_:)": "$s10MeshActors15JoinSecretActorC4keepySbSays5UInt8VGYaKFTE",
    "sealAnew()": "$s10MeshActors15JoinSecretActorC8sealAnews6UInt64VyYaKFTE",
  ]
}

extension ProxyActor {
  public static let wireNames = [
    "awaitServing(revision:)": "$s10MeshActors10ProxyActorC12awaitServing8revisions6UInt64VAG_tYaKFTE",
    "awaitRouting(row:)": "$s10MeshActors10ProxyActorC12awaitRouting3rowySays5UInt8VG_tYaKFTE",
    "servedRevision()": "$s10MeshActors10ProxyActorC14servedRevisions6UInt64VyYaKFTE",
    "unopenedPorts()": "$s10MeshActors10ProxyActorC13unopenedPortsSayAA12UnopenedPortVGyYaKFTE",
    "recordedCalls()": "$s10MeshActors10ProxyActorC13recordedCalls9Telemetry10CallReportVyYaKFTE",
    "traffic(_:)": "$s10MeshActors10ProxyActorC7trafficyAA13TrafficReportVAA0F8QuestionVYaKFTE",
    "dryRunCounts()": "$s10MeshActors10ProxyActorC12dryRunCountsSay0C003DryF5CountVGyYaKFTE",
    "pastRequests(_:)": "$s10MeshActors10ProxyActorC12pastRequestsy7Traffic17PastRequestReportVAE0hI8QuestionVYaKFTE",
    "tap(_:)": "$s10MeshActors10ProxyActorC3tapy7Traffic9TapReportVAE0G8QuestionVYaKFTE",
  ]
}

extension ReachabilityActor {
  public static let wireNames = [
    "connectBack()": "$s10MeshActors17ReachabilityActorC11connectBackSbyYaKFTE",
    "doubt()": "$s10MeshActors17ReachabilityActorC5doubtyyYaKFTE",
  ]
}

extension RelayActor {
  public static let wireNames = [
    "collect(_:)": "$s10MeshActors10RelayActorC7collectyAA0C5ReplyVAA0C7RequestVYaKFTE",
    "awaitRouting(_:)": "$s10MeshActors10RelayActorC12awaitRoutingyAA0C5ReplyVAA0C7RequestVYaKFTE",
  ]
}
