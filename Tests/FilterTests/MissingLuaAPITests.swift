import Testing

@testable import Proxy

@Suite struct MissingLuaAPITests {
  @Test func `names of Envoy that scripts lack here are found in the text`() {
    let source =
      "local a = h:streamInfo():filterState():get(os.getenv('K')) io.open('f') h:headers():remove('x') -- istio.io/rev"
    #expect(MissingLuaAPI.names(in: source) == ["filterState", "io.open", "os.getenv"])
  }

  @Test func `only errors about such names are the sandbox's`() {
    #expect(MissingLuaAPI.isCause(of: "script:1: attempt to call method 'filterState' (a nil value)"))
    #expect(MissingLuaAPI.isCause(of: "script:1: attempt to index global 'io' (a nil value)"))
    #expect(!MissingLuaAPI.isCause(of: "script:1: attempt to index local 'token' (a nil value)"))
  }
}
