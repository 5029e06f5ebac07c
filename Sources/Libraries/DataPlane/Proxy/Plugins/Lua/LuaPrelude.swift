/// Envoy's Lua API and the sandbox, written over one host function (`LuaVM`, `LuaFilter`).
enum LuaPrelude {
  static let source = """
    local host = ...
    -- Compiled traces do not count instructions.
    jit.off()

    -- The direction of a stream whose coroutine is running.
    local current
    local streams = {}

    local classes = {}
    local function class()
      local methods = { __metatable = false }
      methods.__index = methods
      classes[#classes + 1] = methods
      for level, name in ipairs({ "Trace", "Debug", "Info", "Warn", "Err", "Critical" }) do
        methods["log" .. name] = function(_, text) host("log", level - 1, tostring(text)) end
      end
      return methods
    end

    -- The host acts on the running stream, so an object that a script has kept from another must not reach it.
    local function new(methods, kind) return setmetatable({ owner = current.token, kind = kind }, methods) end
    local function on(object, ...)
      if object.owner ~= current.token then error("object used outside of its request", 3) end
      return host(...)
    end

    -- Suspends the script until the next event. `action` says what happens to the bytes that it holds.
    local function wait(object, action)
      if coroutine.running() ~= current.thread then error("cannot wait inside a coroutine of the script", 3) end
      on(object, action)
      current.waits = true
      return coroutine.yield()
    end

    local function flatten(headers)
      local list = {}
      for name, values in pairs(headers) do
        for _, value in ipairs(type(values) == "table" and values or { values }) do
          list[#list + 1] = name
          list[#list + 1] = value
        end
      end
      return unpack(list)
    end

    local Headers = class()
    function Headers:get(name)
      local values = { on(self, self.kind, "values", name) }
      return values[1] and table.concat(values, ",")
    end
    function Headers:getAtIndex(name, index) return ({ on(self, self.kind, "values", name) })[index + 1] end
    function Headers:getNumValues(name) return select("#", on(self, self.kind, "values", name)) end
    for operation, has_value in pairs({ add = true, replace = true, remove = false, setHttp1ReasonPhrase = false }) do
      Headers[operation] = function(self, name, value)
        if not has_value then value = "" end
        if not on(self, self.kind, operation, name, value) then error("the header is invalid, or the headers have been sent", 2) end
      end
    end
    function Headers:__pairs()
      local list, index = { on(self, self.kind, "pairs") }, 0
      return function()
        index = index + 2
        return list[index - 1], list[index]
      end
    end

    local Buffer = class()
    function Buffer:length() return tonumber((on(self, "length"))) end
    function Buffer:getBytes(start, count)
      if start < 0 or count < 0 or start + count > self:length() then error("the range is outside the buffer", 2) end
      -- The last long body may still lie about, and LuaJIT does not collect when memory runs out.
      if count > \(FilterLimits.bodyBytes) then collectgarbage() end
      return on(self, "read", start, count)
    end
    function Buffer:setBytes(bytes)
      if not on(self, "write", bytes) then error("the body is too long", 2) end
      return self:length()
    end

    \(LuaStreamInfoAPI.source)

    local Handle = class()
    function Handle:headers() return new(Headers, "headers") end
    function Handle:streamInfo() return new(StreamInfo) end
    function Handle:requestHeaders() return new(Headers, "request headers") end
    function Handle:connection() return new(Connection) end
    function Handle:connectionStreamInfo() return new(ConnectionStreamInfo) end
    function Handle:stats() return new(Stats) end
    function Handle:metadata() return new(Metadata, "route metadata") end
    function Handle:route() return new(Place, "route metadata") end
    function Handle:virtualHost() return new(Place, "virtual host metadata") end
    function Handle:filterContext() return new(Metadata, "filter context") end
    -- A changed request is always routed again.
    function Handle:clearRouteCache() end
    function Handle:setUpstreamOverrideHost(address, strict)
      if not on(self, "override", address, strict and 1 or 0) then error("host is not a valid IP address", 2) end
    end
    function Handle:base64Escape(text) return host("base64", text) end
    function Handle:base64Decode(text) return (host("from base64", text)) end
    function Handle:timestampString(unit)
      if unit ~= nil and unit ~= 0 and unit ~= 1 then error("timestamp format must be MILLISECOND or MICROSECOND", 2) end
      return string.sub(host("microseconds"), 1, unit == 1 and -1 or -4)
    end
    function Handle:timestamp(unit) return tonumber(self:timestampString(unit)) end

    local PublicKey = class()
    function PublicKey:get() return self.der end
    function Handle:importPublicKey(der, count) return setmetatable({ der = string.sub(der, 1, count) }, PublicKey) end
    function Handle:verifySignature(digest, key, signature, signature_count, text, text_count)
      signature, text = string.sub(signature, 1, signature_count), string.sub(text, 1, text_count)
      local problem = host("verify", tostring(digest), tostring(key), signature, text)
      if problem == "" then return true end
      return false, problem or "the data is too long"
    end

    function Handle:body(even_if_empty)
      if current.streamed then error("cannot call body() after the body has been streamed", 2) end
      while not current.ended do wait(self, "buffer") end
      local buffer = new(Buffer)
      return (even_if_empty or buffer:length() > 0) and buffer or nil
    end

    function Handle:bodyChunks()
      return function()
        if current.ended then return nil end
        current.streamed = true
        wait(self, "pass")
        return new(Buffer)
      end
    end

    function Handle:trailers()
      while not current.ended do
        current.streamed = true
        wait(self, "pass")
      end
      return on(self, "trailers", "pairs") and new(Headers, "trailers")
    end

    function Handle:respond(headers, body)
      local status = tonumber(headers[":status"])
      if not status or status < 200 or status > 599 then error(":status must be between 200 and 599", 2) end
      if not on(self, "respond", status, body or "", flatten(headers)) then error("the response is too long", 2) end
      wait(self, "hold")
    end

    function Handle:httpCall(cluster, headers, body, options, asynchronous)
      if type(options) ~= "table" then options = { timeout_ms = options, asynchronous = asynchronous } end
      local operation = options.asynchronous and "post" or "call"
      if not on(self, operation, cluster, options.timeout_ms or 0, body or "", flatten(headers)) then
        -- A service without workloads has no cluster here. An error would let the request pass unchecked.
        host("error", "httpCall needs :method, :path, :authority and an existing upstream cluster: " .. cluster)
        return { [":status"] = "503" }, "upstream failure"
      end
      if options.asynchronous then return end
      local answer, fields = { wait(self, "hold") }, {}
      for index = 2, #answer, 2 do
        local name, value = answer[index], answer[index + 1]
        if fields[name] and options.return_duplicate_headers then
          if type(fields[name]) ~= "table" then fields[name] = { fields[name] } end
          table.insert(fields[name], value)
        else
          fields[name] = value
        end
      end
      return fields, answer[1] ~= "" and answer[1] or nil
    end

    -- The globals of scripts: no files, processes, modules, bytecode, finalizers or FFI.
    local globals = { EnvoyTimestampResolution = { MILLISECOND = 0, MICROSECOND = 1 } }
    globals._G = globals
    globals.os = { time = os.time, date = os.date, clock = os.clock, difftime = os.difftime }
    function globals.os.getenv(name)
      local value = host("getenv", name)
      -- A guard that compares a header with nil would let in the requests that lack the header.
      if not value and host("is guard") then error("no variable " .. name, 2) end
      return value
    end
    -- Envoy's LuaJIT has these functions of Lua 5.2.
    table.unpack = unpack
    function table.pack(...) return { n = select("#", ...), ... } end
    function globals.rawlen(value) return type(value) == "string" and #value or table.getn(value) end
    function globals.collectgarbage(option)
      -- The collector's settings stay the host's.
      if option == nil or option == "collect" or option == "count" or option == "step" then return collectgarbage(option) end
      return 0
    end
    local modules = { ["table.new"] = require("table.new"), ["table.clear"] = require("table.clear") }
    for name in string.gmatch([[_VERSION assert error getmetatable ipairs next pcall rawequal rawget rawset select setmetatable
      tonumber tostring type unpack bit coroutine math string table]], "%S+") do
      globals[name] = _G[name]
    end
    function globals.require(name)
      return modules[name] or type(globals[name]) == "table" and globals[name] or error("no module " .. name, 2)
    end
    function globals.print(...)
      local texts = {}
      for index = 1, select("#", ...) do texts[index] = tostring((select(index, ...))) end
      Handle:logInfo(table.concat(texts, " "))
    end
    function globals.pairs(value)
      local methods = debug.getmetatable(value)
      return (methods and rawget(methods, "__pairs") or pairs)(value)
    end
    -- The built-in one would run its handler inside the hook that counts instructions, where nothing is counted.
    function globals.xpcall(body, handler, ...)
      local function finish(ok, ...)
        if ok then return true, ... end
        return false, handler(...)
      end
      return finish(pcall(body, ...))
    end

    local function step(lane, ...)
      current, lane.waits = lane, false
      local ok, problem = coroutine.resume(lane.thread, ...)
      if ok and lane.waits then return end
      if not ok then host("abort", tostring(problem)) end
      host("finish")
    end

    local events = {}
    function events.check(source)
      local script, problem = load(source, "=script", "t", globals)
      return script or error(problem, 0)
    end
    function events.methods()
      for _, methods in ipairs({ string, unpack(classes) }) do
        for name in pairs(methods) do host(name) end
      end
    end
    function events.load(source) events.check(source)() end
    function events.headers(id, direction, ends)
      local body = globals["envoy_on_" .. direction]
      if type(body) ~= "function" then return host("finish") end
      streams[id] = streams[id] or {}
      current = { thread = coroutine.create(body), ended = ends, token = id .. direction }
      streams[id][direction] = current
      step(current, new(Handle))
    end
    function events.data(id, direction, ends)
      streams[id][direction].ended = ends
      step(streams[id][direction])
    end
    function events.answer(id, direction, ...) step(streams[id][direction], ...) end
    function events.close(id) streams[id] = nil end

    return function(event, ...) events[event](...) end
    """
}
