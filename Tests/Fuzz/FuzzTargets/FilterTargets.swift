import Primitives
import SnapshotModel

@testable import MeshActors
@testable import ModuleControl
@testable import Networking
@testable import Proxy

// What plug-ins, processors, registries and other trust domains send.

func fuzzProcessorResponse(_ bytes: [UInt8]) {
  guard let response = try? ProcessingResponse(bytes) else { return }
  var processor = ExternalProcessor(cluster: "")
  response.overrideModes(of: &processor)
  let map = HeaderMap()
  _ = response.headers.apply(to: map, by: processor)
  promise(Set(map.pairs.flatMap { $0.name + $0.value }).isDisjoint(with: "\r\n\0".utf8), "no header splits a message")
  promise(map.pairs.first(named: "content-length") == nil, "no processor frames a message")
}

/// The first byte chooses the host's function.
func fuzzPluginArguments(_ bytes: [UInt8]) {
  let arguments = Array(bytes.dropFirst())
  switch (bytes.first ?? 0) % 4 {
  case 0:
    guard let pairs = try? WasmPairs.decode(arguments), !pairs.isEmpty else { return }
    promise(WasmPairs.encode(pairs).count <= arguments.count, "pairs hold no more than their bytes")
  case 1: promise((try? ForeignFunctions.uncompress(arguments))?.count ?? 0 <= FilterLimits.bodyBytes, "the limit holds")
  case 2: _ = try? ForeignFunctions.verifySignature(arguments)
  default: _ = try? ForeignFunctions.sign(arguments)
  }
}

func fuzzLuaScript(_ bytes: [UInt8]) {
  let source = String(decoding: bytes, as: UTF8.self)
  promise(LuaToken.all(of: source).count <= source.utf8.count, "a token takes at least a byte")
  let commented = MissingLuaAPI(in: "-- io.open h:other()\n" + source, known: [])
  promise(commented == MissingLuaAPI(in: source, known: []), "a comment changes no warning")
}

func fuzzModuleArchive(_ bytes: [UInt8]) {
  guard let module = try? ModuleArchive.unpack(bytes) else { return }
  promise(module.starts(with: "\0asm".utf8), "only a module is unpacked")
}

func fuzzImageName(_ bytes: [UInt8]) {
  guard let image = try? ImageReference(String(decoding: bytes, as: UTF8.self)) else { return }
  let path = Array((image.repository + image.version).utf8)
  promise(path.allSatisfy { (0x21...0x7E).contains($0) && !"?#%".utf8.contains($0) }, "a name stays within the path of a URL")
}

func fuzzSPIFFEBundle(_ bytes: [UInt8]) {
  guard let bundle = try? SPIFFEBundle(parsing: bytes) else { return }
  promise(bundle.authorities.allSatisfy(\.isAuthority), "only authorities are trusted")
  var (schedule, generator) = (RefreshSchedule(), SeededGenerator(seed: 1))
  let pause = schedule.pauseAfterAnswer(bundle.refreshHint ?? .zero, &generator)
  promise(pause > .zero && pause <= FetchLimits.intervals.upperBound, "a hint neither floods nor ends the fetching")
}
