import Primitives
import Testing
import Transport

@testable import MeshActors
@testable import Traffic

/// The checked-in lists of remote calls are what calls really send: a rename is a reviewed difference, not a broken cluster.
@Suite struct ActorTargetsTests {
  private func signatures(_ targets: [MeshTarget]) -> Set<MeshTarget.Signature> { Set(targets.map(\.signature)) }

  @Test func `the targets of ConfigActor are the calls it takes`() async throws {
    let recorded = try await ConfigActor.recordTargets { actor in
      _ = try? await actor.submit(ConfigChange(.rollBack(to: 1), author: "test"))
      _ = try? await actor.propose([])
      _ = try? await actor.propose([], for: "")
      _ = try? await actor.decidedRevision()
      _ = try? await actor.decidedStoreRevision()
      _ = try? await actor.secretsKey()
    }
    #expect(Set(recorded) == signatures(ConfigActor.targets))
  }

  @Test func `the targets of CertificateAuthorityActor are the calls it takes`() async throws {
    let recorded = try await CertificateAuthorityActor.recordTargets { actor in
      _ = try? await actor.issueNodeCertificate(request: [])
      _ = try? await actor.issueWorkloadCertificate(request: [], row: [])
    }
    #expect(Set(recorded) == signatures(CertificateAuthorityActor.targets))
  }

  @Test func `the targets of JoinSecretActor are the calls it takes`() async throws {
    let recorded = try await JoinSecretActor.recordTargets { actor in
      _ = try? await actor.present(knowing: [])
      _ = try? await actor.prepare([])
      _ = try? await actor.share()
      _ = try? await actor.keep([])
      _ = try? await actor.sealAnew()
    }
    #expect(Set(recorded) == signatures(JoinSecretActor.targets))
  }

  @Test func `the targets of LoginActor are the calls it takes`() async throws {
    let recorded = try await LoginActor.recordTargets { actor in
      _ = try? await actor.key("")
      _ = try? await actor.refresh("", [])
      try? await actor.revoke("", [])
      _ = try? await actor.revoked("", [])
    }
    #expect(Set(recorded) == signatures(LoginActor.targets))
  }

  @Test func `the targets of ChallengeActor are the calls it takes`() async throws {
    let recorded = try await ChallengeActor.recordTargets { actor in _ = try? await actor.serve(0) }
    #expect(Set(recorded) == signatures(ChallengeActor.targets))
  }

  @Test func `the targets of ReachabilityActor are the calls it takes`() async throws {
    let recorded = try await ReachabilityActor.recordTargets { actor in
      _ = try? await actor.connectBack()
      try? await actor.doubt()
    }
    #expect(Set(recorded) == signatures(ReachabilityActor.targets))
  }

  @Test func `the targets of RelayActor are the calls it takes`() async throws {
    let recorded = try await RelayActor.recordTargets { actor in
      _ = try? await actor.collect(RelayRequest(nodes: [], within: .zero))
      _ = try? await actor.awaitRouting(RelayRequest(nodes: [], within: .zero))
    }
    #expect(Set(recorded) == signatures(RelayActor.targets))
  }

  @Test func `the targets of DiscoveryActor are the calls it takes`() async throws {
    let recorded = try await DiscoveryActor.recordTargets { actor in _ = try? await actor.registryDigest() }
    #expect(Set(recorded) == signatures(DiscoveryActor.targets))
  }

  @Test func `the targets of ModuleActor are the calls it takes`() async throws {
    let recorded = try await ModuleActor.recordTargets { actor in
      _ = try? await actor.part("", 0)
      _ = try? await actor.meshWidePart("", 0)
    }
    #expect(Set(recorded) == signatures(ModuleActor.targets))
  }

  @Test func `the targets of CredentialActor are the calls it takes`() async throws {
    let recorded = try await CredentialActor.recordTargets { actor in
      _ = try? await actor.token([], [])
      _ = try? await actor.secrets(SecretRequest(secrets: [], row: [], revision: 0))
    }
    #expect(Set(recorded) == signatures(CredentialActor.targets))
  }

  @Test func `the targets of RateLimitActor are the calls it takes`() async throws {
    let allowance = RateLimitAllowance(budget: [], limit: 1, seconds: 1, nodes: 1, at: .zero, wallClock: 0)
    let ask = allowance.ask(at: .zero, waiting: 0)
    let loan = RateLimitLoan(
      count: 0, isLast: true, window: 0, millisecondsLeft: 0, lent: 0, borrowed: 0, share: 0, nodes: 1)
    let recorded = try await RateLimitActor.recordTargets { actor in
      _ = try? await actor.lend(ask)
      _ = try? await actor.giveBack([])
      try? await actor.note(RateLimitNote(ask, loan))
    }
    #expect(Set(recorded) == signatures(RateLimitActor.targets))
  }

  @Test func `the targets of ProxyActor are the calls it takes`() async throws {
    let recorded = try await ProxyActor.recordTargets { actor in
      _ = try? await actor.awaitServing(revision: 1)
      try? await actor.awaitRouting(row: [])
      _ = try? await actor.servedRevision()
      _ = try? await actor.unopenedPorts()
      _ = try? await actor.recordedCalls()
      _ = try? await actor.dryRunCounts()
      _ = try? await actor.traffic(TrafficQuestion())
      _ = try? await actor.pastRequests(PastRequestQuestion(limit: 1))
      _ = try? await actor.tap(TapQuestion(number: 1, filter: TapFilter()))
    }
    #expect(Set(recorded) == signatures(ProxyActor.targets))
  }

  @Test func `the targets of DiagnosisActor are the calls it takes`() async throws {
    let recorded = try await DiagnosisActor.recordTargets { actor in
      _ = try? await actor.part("log")
      _ = try? await actor.inspect("explain", [])
    }
    #expect(Set(recorded) == signatures(DiagnosisActor.targets))
  }
}
