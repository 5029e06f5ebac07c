#include "CLua.h"

#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

#include "CLuaWatchdog.h"

typedef struct lua_State lua_State;
typedef int (*lua_CFunction)(lua_State *);
typedef void *(*lua_Alloc)(void *, void *, size_t, size_t);
enum { LUA_REGISTRYINDEX = -10000, LUA_MASKCOUNT = 8 };
// Instructions between two looks at the budget. One instruction can be a call that takes milliseconds: collectgarbage, table.sort,
// string.rep. That needs much memory or shows in an overlong slice, and only then a script pays for the short interval.
enum { HOOK_INTERVAL = 200, SHORT_HOOK_INTERVAL = 10, LARGE_STATE_BYTES = 1 << 20 };
// Of a host function: a name and a value for each header of a call.
enum { ARGUMENTS_MAX = 512 };
// Memory is taken from the share of all states in such steps, the first of which is free.
enum { SHARE_STEP = 2 << 20 };
static const char ENTRY[] = "mesh.entry";

#define FUNCTIONS(F)                                                      \
  F(lua_State *, lua_newstate, lua_Alloc, void *)                         \
  F(lua_State *, luaL_newstate, void)                                     \
  F(void, lua_close, lua_State *)                                         \
  F(lua_CFunction, lua_atpanic, lua_State *, lua_CFunction)               \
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

// A state that passes a limit is left where it is, by a jump: LuaJIT does not survive a failed allocation everywhere, and a signal
// may find it halfway through anything. So its memory is freed by this list, not by lua_close.
typedef struct block {
  struct block *previous, *next;
} block;

// LuaJIT's pointers have 47 bits, malloc's have 48 on arm64. LuaJIT's own allocator finds lower addresses, and can be had only
// from a state that uses it: that state runs nothing.
typedef struct {
  lua_State *owner;
  lua_Alloc resize;
  void *context;
} heap;

struct clua_state {
  lua_State *lua;
  heap heap;
  clua_host host;
  clua_may_go_on may_go_on;
  void *context;
  clua_limits limits;
  block blocks;
  size_t memory, steps;
  int64_t instructions, slice_end;
  int hook_interval;
  clua_strings arguments;
  bool has_entry;
  // NULL between calls.
  clua_thread *thread;
  clua_run run;
};

static _Atomic size_t steps_of_all;

bool clua_load_library(void) {
  void *library = dlopen("libluajit-5.1.so.2", RTLD_NOW | RTLD_LOCAL);
  if (!library) return false;
#define FIND(result, name, ...) if (!(name = dlsym(library, #name))) return false;
  FUNCTIONS(FIND)
  return clua_watchdog_start((void *)lua_newstate);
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

// Signals leave the thread alone until `enter_library`. What follows has at least the stack below the floor.
static void leave_library(clua_state *state) {
  if (!state->thread) return;
  state->thread->interruptible = NULL;
  atomic_signal_fence(memory_order_seq_cst);
  if ((uintptr_t)__builtin_frame_address(0) < state->run.stack_floor) clua_abandon(&state->run, CLUA_STACK_LIMIT);
}

static const char INSTRUCTION_LIMIT[] = "the script exceeded its instruction limit";

bool clua_is_overrun(const char *error) { return error == INSTRUCTION_LIMIT || error == CLUA_TIME_LIMIT; }

static void enter_library(clua_state *state) {
  atomic_signal_fence(memory_order_seq_cst);
  if (state->thread) state->thread->interruptible = &state->run;
}

// Only the thread itself writes these.
static void note_progress(clua_thread *thread, int64_t stall_nanoseconds) {
  atomic_store_explicit(&thread->progress, atomic_load_explicit(&thread->progress, memory_order_relaxed) + 1, memory_order_relaxed);
  atomic_store_explicit(&thread->stall_nanoseconds, stall_nanoseconds, memory_order_relaxed);
}

// Returns the limit that stands in the way, or NULL.
static const char *reserve(clua_state *state, size_t memory) {
  if (memory > state->limits.memory) return "the script exceeded its memory limit";
  size_t steps = memory / SHARE_STEP, added = steps - state->steps;
  if (added && (steps_of_all += added) > state->limits.memory_of_all / SHARE_STEP && steps > state->steps) {
    steps_of_all -= added;
    return "the scripts of this node together exceeded their memory limit";
  }
  state->steps = steps;
  state->memory = memory;
  return NULL;
}

static void check_budget(lua_State *lua, void *event);

static void set_hook(clua_state *state, int interval) {
  state->hook_interval = interval;
  lua_sethook(state->lua, check_budget, LUA_MASKCOUNT, interval);
}

// For the rest of the call. Setting the hook starts its count anew, so it is done once.
static void watch_closely(clua_state *state) {
  if (state->thread && state->hook_interval != SHORT_HOOK_INTERVAL) set_hook(state, SHORT_HOOK_INTERVAL);
}

static void *refuse(clua_state *state, const char *limit) {
  if (state->thread) clua_abandon(&state->run, limit);
  return NULL;
}

static void *allocate(void *context, void *old, size_t old_size, size_t size) {
  clua_state *state = context;
  leave_library(state);
  block *before = old ? (block *)old - 1 : NULL, *after = NULL;
  size_t bytes_before = old ? old_size + sizeof(block) : 0, bytes = size ? size + sizeof(block) : 0;
  const char *limit = reserve(state, state->memory - bytes_before + bytes);
  if (limit) return refuse(state, limit);
  if (state->memory > LARGE_STATE_BYTES) watch_closely(state);
  if (size) {
    after = state->heap.resize(state->heap.context, before, bytes_before, bytes);
    if (!after) return refuse(state, "the node has no memory left for the script");
    if (!old) *after = (block){&state->blocks, state->blocks.next};
    after->previous->next = after->next->previous = after;
  } else if (before) {
    before->previous->next = before->next;
    before->next->previous = before->previous;
    state->heap.resize(state->heap.context, before, bytes_before, 0);
  }
  enter_library(state);
  return after ? after + 1 : NULL;
}

static void check_budget(lua_State *lua, void *event) {
  (void)event;
  clua_state *state = state_of(lua);
  leave_library(state);
  state->instructions -= state->hook_interval;
  if (state->instructions < 0) clua_abandon(&state->run, INSTRUCTION_LIMIT);
  int64_t overrun = now() - state->slice_end;
  if (overrun > 0) {
    if (overrun > state->limits.slice_nanoseconds) watch_closely(state);
    note_progress(state->thread, 0);
    if (!state->may_go_on(state->context)) clua_abandon(&state->run, CLUA_TIME_LIMIT);
    state->slice_end = now() + state->limits.slice_nanoseconds;
  }
  note_progress(state->thread, state->limits.stall_nanoseconds);
  enter_library(state);
}

// An error that no call catches, as on a coroutine that cannot take its arguments. LuaJIT would end the process.
static int panic(lua_State *lua) { clua_abandon(&state_of(lua)->run, "the script broke its interpreter"); }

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
  leave_library(state);
  clua_strings results = state->host(state->context, (clua_strings){arguments, (size_t)count});
  enter_library(state);
  return push(lua, results);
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

clua_state *clua_new(clua_limits limits, clua_host host, clua_may_go_on may_go_on, void *context) {
  clua_state *state = malloc(sizeof *state);
  if (!state) return NULL;
  *state = (clua_state){.host = host, .may_go_on = may_go_on, .context = context, .limits = limits};
  state->blocks = (block){&state->blocks, &state->blocks};
  if ((state->heap.owner = luaL_newstate())) {
    state->heap.resize = lua_getallocf(state->heap.owner, &state->heap.context);
    state->lua = lua_newstate(allocate, state);
  }
  if (!state->lua) {
    clua_free(state);
    return NULL;
  }
  lua_atpanic(state->lua, panic);
  return state;
}

size_t clua_memory(const clua_state *state) { return state->memory; }

void clua_free(clua_state *state) {
  // Large blocks are mappings of their own, which the heap forgets. It does not look at their former size.
  for (block *next, *current = state->blocks.next; current != &state->blocks; current = next) {
    next = current->next;
    state->heap.resize(state->heap.context, current, 0, 0);
  }
  if (state->heap.owner) lua_close(state->heap.owner);
  steps_of_all -= state->steps;
  free(state);
}

static const char *run(clua_state *state) {
  lua_settop(state->lua, 0);
  set_hook(state, state->memory > LARGE_STATE_BYTES ? SHORT_HOOK_INTERVAL : HOOK_INTERVAL);
  if (lua_cpcall(state->lua, state->has_entry ? call_entry : load_entry, NULL) == 0) return NULL;
  const char *message = lua_tolstring(state->lua, -1, NULL);
  return message ? message : "the script failed";
}

const char *clua_call(clua_state *state, clua_strings arguments) {
  if (state->run.exceeded) return state->run.exceeded;
  if (!(state->thread = clua_watched_thread())) return "the node has no memory left for the script";
  state->arguments = arguments;
  state->instructions = state->limits.instructions;
  state->slice_end = now() + state->limits.slice_nanoseconds;
  state->run.stack_floor = (uintptr_t)__builtin_frame_address(0) - state->limits.stack;
  note_progress(state->thread, state->limits.stall_nanoseconds);
  const char *message;
  if (_setjmp(state->run.exit)) {
    message = state->run.exceeded;
  } else {
    enter_library(state);
    message = run(state);
  }
  state->thread->interruptible = NULL;
  note_progress(state->thread, 0);
  state->thread = NULL;
  return message;
}
