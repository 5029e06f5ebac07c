import Traffic
import Transport

/// The remote calls that each actor takes, by the compiler's names: a call to anything else is refused before it runs.
///
/// Checked in, so that a rename or a changed signature is a reviewed difference; a test compares it with what calls send.
enum ActorTargets {
  static let config = [
    // submit(_:); waits for a majority, so others do not wait for it.
    MeshTarget("$s10MeshActors11ConfigActorC6submityAA0C5ReplyVAA0C6ChangeVYaKFTE", order: .concurrent) {
      (actor: ConfigActor, change: ConfigChange) in try await actor.submit(change)
    },
    // propose(_:)
    MeshTarget("$s10MeshActors11ConfigActorC7proposeyAA13ProposalReplyVSays5UInt8VGYaKFTE", order: .concurrent) {
      (actor: ConfigActor, command: [UInt8]) in try await actor.propose(command)
    },
    // propose(_:for:)
    MeshTarget("$s10MeshActors11ConfigActorC7propose_3forAA13ProposalReplyVSays5UInt8VG_SStYaKFTE", order: .concurrent) {
      (actor: ConfigActor, command: [UInt8], person: String) in try await actor.propose(command, for: person)
    },
    // decidedRevision(); waits for a majority.
    MeshTarget("$s10MeshActors11ConfigActorC15decidedRevisions6UInt64VyYaKFTE", order: .concurrent) {
      (actor: ConfigActor) in try await actor.decidedRevision()
    },
    // decidedStoreRevision(); waits for a majority.
    MeshTarget("$s10MeshActors11ConfigActorC20decidedStoreRevisions6UInt64VyYaKFTE", order: .concurrent) {
      (actor: ConfigActor) in try await actor.decidedStoreRevision()
    },
    // secretsKey()
    MeshTarget("$s10MeshActors11ConfigActorC10secretsKeySays5UInt8VGyYaKFTE") {
      (actor: ConfigActor) in try await actor.secretsKey()
    },
  ]
  static let certificateAuthority = [
    // issueNodeCertificate(request:)
    MeshTarget(
      "$s10MeshActors25CertificateAuthorityActorC09issueNodeC07requestAA06IssuedC0VSays5UInt8VG_tYaKFTE"
    ) { (actor: CertificateAuthorityActor, request: [UInt8]) in try await actor.issueNodeCertificate(request: request) },
    // issueWorkloadCertificate(request:row:)
    MeshTarget(
      "$s10MeshActors25CertificateAuthorityActorC013issueWorkloadC07request3rowAA06IssuedC0VSays5UInt8VG_AKtYaKFTE"
    ) { (actor: CertificateAuthorityActor, request: [UInt8], row: [UInt8]) in
      try await actor.issueWorkloadCertificate(request: request, row: row)
    },
  ]
  static let discovery = [
    // registryDigest()
    MeshTarget("$s10MeshActors14DiscoveryActorC14registryDigests6UInt64VyYaKFTE") {
      (actor: DiscoveryActor) in try await actor.registryDigest()
    }
  ]
  static let proxy = [
    // awaitServing(revision:); waits long.
    MeshTarget(
      "$s10MeshActors10ProxyActorC12awaitServing8revisions6UInt64VAG_tYaKFTE", order: .concurrent
    ) { (actor: ProxyActor, revision: UInt64) in try await actor.awaitServing(revision: revision) },
    // awaitRouting(row:); waits until news has come.
    MeshTarget(
      "$s10MeshActors10ProxyActorC12awaitRouting3rowySays5UInt8VG_tYaKFTE", order: .concurrent
    ) { (actor: ProxyActor, row: [UInt8]) in try await actor.awaitRouting(row: row) },
    // servedRevision()
    MeshTarget("$s10MeshActors10ProxyActorC14servedRevisions6UInt64VyYaKFTE") { (actor: ProxyActor) in
      try await actor.servedRevision()
    },
    // unopenedPorts()
    MeshTarget("$s10MeshActors10ProxyActorC13unopenedPortsSayAA12UnopenedPortVGyYaKFTE") { (actor: ProxyActor) in
      try await actor.unopenedPorts()
    },
    // recordedCalls()
    MeshTarget("$s10MeshActors10ProxyActorC13recordedCalls9Telemetry10CallReportVyYaKFTE") { (actor: ProxyActor) in
      try await actor.recordedCalls()
    },
    // traffic(_:); waits for the workers.
    MeshTarget("$s10MeshActors10ProxyActorC7trafficyAA13TrafficReportVAA0F8QuestionVYaKFTE", order: .concurrent) {
      (actor: ProxyActor, question: TrafficQuestion) in try await actor.traffic(question)
    },
    // dryRunCounts()
    MeshTarget("$s10MeshActors10ProxyActorC12dryRunCountsSay0C003DryF5CountVGyYaKFTE") { (actor: ProxyActor) in
      try await actor.dryRunCounts()
    },
    // pastRequests(_:)
    MeshTarget(
      "$s10MeshActors10ProxyActorC12pastRequestsy7Traffic17PastRequestReportVAE0hI8QuestionVYaKFTE", order: .concurrent
    ) { (actor: ProxyActor, question: PastRequestQuestion) in try await actor.pastRequests(question) },
    // tap(_:)
    MeshTarget("$s10MeshActors10ProxyActorC3tapy7Traffic9TapReportVAE0G8QuestionVYaKFTE", order: .concurrent) {
      (actor: ProxyActor, question: TapQuestion) in try await actor.tap(question)
    },
  ]
  static let diagnosis = [
    // part(_:); may read much.
    MeshTarget("$s10MeshActors14DiagnosisActorC4partyAA0C4PartVSSYaKFTE", order: .concurrent) {
      (actor: DiagnosisActor, name: String) in try await actor.part(name)
    },
    // inspect(_:_:)
    MeshTarget("$s10MeshActors14DiagnosisActorC7inspectySays5UInt8VGSS_AGtYaKFTE", order: .concurrent) {
      (actor: DiagnosisActor, subject: String, question: [UInt8]) in try await actor.inspect(subject, question)
    },
  ]
  static let modules = [
    // part(_:_:)
    MeshTarget("$s10MeshActors11ModuleActorC4partyAA0C4PartVSS_SitYaKFTE", order: .concurrent) {
      (actor: ModuleActor, key: String, offset: Int) in try await actor.part(key, offset)
    },
    // meshWidePart(_:_:)
    MeshTarget("$s10MeshActors11ModuleActorC12meshWidePartyAA0cG0VSS_SitYaKFTE", order: .concurrent) {
      (actor: ModuleActor, key: String, offset: Int) in try await actor.meshWidePart(key, offset)
    },
  ]
  static let credentials = [
    // token(_:_:)
    MeshTarget("$s10MeshActors15CredentialActorC5tokenySays5UInt8VGSaySSG_AGtYaKFTE") {
      (actor: CredentialActor, audiences: [String], row: [UInt8]) in try await actor.token(audiences, row)
    },
    // secrets(_:); may wait for the compiler.
    MeshTarget("$s10MeshActors15CredentialActorC7secretsySay7Cluster14BorrowedSecretVGAA0H7RequestVYaKFTE", order: .concurrent)
    {
      (actor: CredentialActor, request: SecretRequest) in try await actor.secrets(request)
    },
  ]
  static let rateLimits = [
    // lend(_:); may wait for what others give back.
    MeshTarget("$s10MeshActors14RateLimitActorC4lendy7Traffic0cD4LoanVAE0cD3AskVYaKFTE", order: .concurrent) {
      (actor: RateLimitActor, ask: RateLimitAsk) in try await actor.lend(ask)
    },
    // giveBack(_:)
    MeshTarget("$s10MeshActors14RateLimitActorC8giveBackySiSays5UInt8VGYaKFTE", order: .brief) {
      (actor: RateLimitActor, budget: [UInt8]) in try await actor.giveBack(budget)
    },
    // note(_:)
    MeshTarget("$s10MeshActors14RateLimitActorC4noteyy7Traffic0cD4NoteVYaKFTE", order: .brief) {
      (actor: RateLimitActor, note: RateLimitNote) in try await actor.note(note)
    },
  ]
}
