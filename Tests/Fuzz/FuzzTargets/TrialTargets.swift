import Consensus
import Primitives

@testable import Trials

/// Any bytes as the records of a trial, and as the answers of its nodes.
func fuzzTrial(_ bytes: [UInt8]) {
  if let status = try? TrialStatus(decoding: ObjectRecord(bytes: bytes, created: .zero, version: .zero)) {
    let again = try? TrialStatus(decoding: ObjectRecord(bytes: status.encoded(), created: .zero, version: .zero))
    promise(again == status && !status.sentence.isEmpty, "a status is read as it was written")
  }
  guard let trial = try? Trial(decoding: bytes) else { return }
  promise((try? Trial(decoding: trial.encoded())) == trial, "a trial is read as it was written")
  let source = DrawnValue(bytes.suffix(bytes.count / 2))
  var judge = TrialJudge(trial, at: .zero)
  for round in 0..<3 {
    var answers: [NodeName: TrialAnswer] = [:]
    for node in judge.questions.keys.sorted() {
      answers[node] = try? source.draw(TrialAnswer.self)
      answers[node]?.add(life: trial.lives[node] ?? 0, served: trial.number, trouble: nil)
    }
    _ = try? TrialSelection(named: [], among: answers, ControlState())
    let ruling = judge.rule(on: answers, gone: [], ControlState(), at: .zero + .seconds(round))
    promise(ruling.judgedSeconds <= trial.seconds, "no step after the end is judged")
  }
}
