import TestSupport
import Testing

/// What real processes of the built programs do: started, frozen, killed and spoken to as people and networks would.
@Suite(.serialized, .enabled(if: LongTests.areWanted, "\(LongTests.hint)")) struct ProcessTests {}
