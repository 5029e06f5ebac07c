#include "CLua.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

typedef struct lua_State lua_State;
typedef int (*lua_CFunction)(lua_State *);
typedef void *(*lua_Alloc)(void *, void *, size_t, size_t);
enum { LUA_REGISTRYINDEX = -10000, LUA_MASKCOUNT = 8 };
// Instructions between two looks at the budget.
enum { HOOK_INTERVAL = 200 };
// Of a host function: a name and a value for each header of a call.
enum { ARGUMENTS_MAX = 512 };
static const char ENTRY[] = "mesh.entry";

#define FUNCTIONS(F)                                                      \
  F(lua_State *, lua_newstate, lua_Alloc, void *)                         \
  F(void, lua_close, lua_State *)                                         \
  F(lua_Alloc, lua_getallocf, lua_State *, void **)                       \
  F(int, lua_cpcall, lua_State *, lua_CFunction, void *)                  \
  F(void, lua_call, lua_State *, int, int)                                \
  F(int, lua_error, lua_State *)                                          \
  F(int, lua_gettop, lua_State *)                                         \
  F(void, lua_settop, lua_State *, int)                                   \
  F(void, lua_getfield, lua_State *, int, const char *)                   \
  F(void, lua_setfield, lua_State *, int, const char *)                   \
  F(void, lua_pushlstring, lua_State *, const char *, size_t)             \
  F(void, lua_pushcclosure, lua_State *, lua_CFunction, int)              \
  F(const char *, lua_tolstring, lua_State *, int, size_t *)              \
  F(int, lua_sethook, lua_State *, void (*)(lua_State *, void *), int, int) \
  F(const char *, luaL_checklstring, lua_State *, int, size_t *)          \
  F(void, luaL_checkstack, lua_State *, int, const char *)                \
  F(int, luaL_error, lua_State *, const char *, ...)                      \
  F(int, luaL_loadbuffer, lua_State *, const char *, size_t, const char *) \
  F(void, luaL_openlibs, lua_State *)

#define DECLARE(result, name, ...) static result (*name)(__VA_ARGS__);
FUNCTIONS(DECLARE)

struct clua_state {
  lua_State *lua;
  clua_host host;
  clua_may_go_on may_go_on;
  void *context;
  size_t memory, memory_max;
  int64_t instructions, slice, slice_end;
  clua_strings arguments;
  bool has_entry;
  // The limit that was passed, or NULL.
  const char *exceeded;
};

bool clua_load_library(void) {
  void *library = dlopen("libluajit-5.1.so.2", RTLD_NOW | RTLD_LOCAL);
  if (!library) return false;
#define FIND(result, name, ...) if (!(name = dlsym(library, #name))) return false;
  FUNCTIONS(FIND)
  return true;
}

// The thread's CPU time would cost a system call.
static int64_t now(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC_COARSE, &time);
  return time.tv_sec * 1000000000LL + time.tv_nsec;
}

static clua_state *state_of(lua_State *lua) {
  void *state;
  lua_getallocf(lua, &state);
  return state;
}

static void *allocate(void *context, void *old, size_t old_size, size_t size) {
  clua_state *state = context;
  if (size > old_size && state->memory + (size - old_size) > state->memory_max) {
    state->exceeded = "the script exceeded its memory limit";
    return NULL;
  }
  void *block = NULL;
  if (size == 0) free(old);
  else if (!(block = realloc(old, size))) return NULL;
  state->memory += size - old_size;
  return block;
}

static void check_budget(lua_State *lua, void *event) {
  (void)event;
  clua_state *state = state_of(lua);
  state->instructions -= HOOK_INTERVAL;
  if (!state->exceeded && state->instructions < 0) state->exceeded = "the script exceeded its instruction limit";
  if (!state->exceeded && now() > state->slice_end) {
    if (!state->may_go_on(state->context)) state->exceeded = "the script exceeded its time limit";
    state->slice_end = now() + state->slice;
  }
  if (!state->exceeded) return;
  // Every further instruction fails, so pcall cannot keep a loop alive.
  lua_sethook(lua, check_budget, LUA_MASKCOUNT, 1);
  luaL_error(lua, "%s", state->exceeded);
}

static int push(lua_State *lua, clua_strings strings) {
  luaL_checkstack(lua, (int)strings.count, "too many values");
  for (size_t i = 0; i < strings.count; i++) lua_pushlstring(lua, strings.items[i].bytes, strings.items[i].count);
  return (int)strings.count;
}

static int call_host(lua_State *lua) {
  clua_string arguments[ARGUMENTS_MAX];
  int count = lua_gettop(lua);
  if (count > ARGUMENTS_MAX) return luaL_error(lua, "too many headers");
  for (int i = 0; i < count; i++) arguments[i].bytes = luaL_checklstring(lua, i + 1, &arguments[i].count);
  clua_state *state = state_of(lua);
  return push(lua, state->host(state->context, (clua_strings){arguments, (size_t)count}));
}

static int load_entry(lua_State *lua) {
  clua_state *state = state_of(lua);
  luaL_openlibs(lua);
  if (luaL_loadbuffer(lua, state->arguments.items[0].bytes, state->arguments.items[0].count, "=host")) return lua_error(lua);
  lua_pushcclosure(lua, call_host, 0);
  lua_call(lua, 1, 1);
  lua_setfield(lua, LUA_REGISTRYINDEX, ENTRY);
  state->has_entry = true;
  return 0;
}

static int call_entry(lua_State *lua) {
  lua_getfield(lua, LUA_REGISTRYINDEX, ENTRY);
  lua_call(lua, push(lua, state_of(lua)->arguments), 0);
  return 0;
}

clua_state *clua_new(size_t memory_max, clua_host host, clua_may_go_on may_go_on, void *context) {
  clua_state *state = malloc(sizeof *state);
  if (!state) return NULL;
  *state = (clua_state){.host = host, .may_go_on = may_go_on, .context = context, .memory_max = memory_max};
  state->lua = lua_newstate(allocate, state);
  if (state->lua) return state;
  free(state);
  return NULL;
}

void clua_free(clua_state *state) {
  lua_close(state->lua);
  free(state);
}

const char *clua_call(clua_state *state, clua_strings arguments, int64_t instructions, int64_t slice_nanoseconds) {
  if (state->exceeded) return state->exceeded;
  state->arguments = arguments;
  state->instructions = instructions;
  state->slice = slice_nanoseconds;
  state->slice_end = now() + slice_nanoseconds;
  lua_settop(state->lua, 0);
  lua_sethook(state->lua, check_budget, LUA_MASKCOUNT, HOOK_INTERVAL);
  int status = lua_cpcall(state->lua, state->has_entry ? call_entry : load_entry, NULL);
  if (state->exceeded || status == 0) return state->exceeded;
  const char *message = lua_tolstring(state->lua, -1, NULL);
  return message ? message : "the script failed";
}
