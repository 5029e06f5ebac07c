import Testing

@testable import Proxy

@Suite struct MissingLuaAPITests {
  private func missing(_ source: String) -> MissingLuaAPI {
    MissingLuaAPI(in: source, known: ["headers", "get", "set", "remove", "respond"])
  }

  @Test func `names of Envoy that scripts lack here are found in the code`() {
    let found = missing(
      """
      local json, bit = require "cjson", require("bit")
      io.open("f") os.execute("x") loadstring("x") h:headers():remove("x") h:header():get("istio_authn")
      state:set("key", "envoy.network.upstream_server_name", "a")
      local key = os.getenv("KEY") .. os.getenv("POD_NAME") .. os.getenv("A" .. b)
      """)
    let names: Set = [
      "module cjson", "io.open", "os.execute", "loadstring", "object factory envoy.network.upstream_server_name",
    ]
    #expect(found.names == names)
    #expect(found.methods == ["header"] && found.variables == ["KEY"] && found.namespaces == ["istio_authn"])
  }

  @Test func `comments, strings, labels and the script's own names are not reported`() {
    let source = #"""
      -- io.open h:one()
      --[==[ ]] h:two()
      ]==] local text = "\" h:three()" .. [[ debug.traceback ]] .. 'istio.io/rev'
      local debug = { four = print, ["five"] = print }
      function debug.a:six() end local function load() end
      debug:four() debug:five() debug.a:six() load() ::again:: print(config.io.name)
      """#
    #expect(missing(source).warnings == [])
  }

  @Test func `a warning says what becomes of a request`() {
    #expect(missing("os.getenv('KEY')").warnings.first?.hasSuffix("it returns nil") == true)
    #expect(missing("os.getenv('KEY') h:respond({})").warnings.first?.hasSuffix("gets 503") == true)
    #expect(missing("h:other() h:respond({})").warnings.first?.hasSuffix("gets 503") == true)
  }
}
