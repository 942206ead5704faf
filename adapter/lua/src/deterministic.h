/*
** Keeps addresses, the collector and earlier runs from showing in the results of Lua 5.1.5.
**
** lua.h includes this file in every source file of Lua. Each section wraps a function of one source file, whose own
** definition is renamed to stock_*. No structure grows, because old log entries are charged for the size of the heap.
*/

/* lopcodes.c includes lua.h from one of the headers below. */
#if (defined(LUA_CORE) && !defined(lopcodes_c)) || defined(lmathlib_c)

/* lua.h declares these only after this file. */
typedef LUA_NUMBER lua_Number;
typedef struct lua_Debug lua_Debug;
typedef void (*lua_Hook)(lua_State *L, lua_Debug *ar);

#include <stdio.h>
#include <string.h>

#include "ldo.h"
#include "lfunc.h"
#include "lgc.h"
#include "llex.h"
#include "lmem.h"
#include "lopcodes.h"
#include "lparser.h"
#include "lstate.h"
#include "lstring.h"
#include "ltable.h"

/* A step multiplier of 0 marks a state of the current cost model. */
#define IS_CURRENT(g) ((g)->gcstepmul == 0)

#include "vm_meter.h"

#include "interning.h"

/*
** Tables, Lua functions and coroutines are hashed by a serial number instead of their address. It is stored in the
** padding after their header. A thread executes one run at a time.
*/
extern _Thread_local unsigned lua_last_serial;

#define SERIAL_OFFSET 12
#define IS_PADDING(type, before, after) \
  (offsetof(type, before) < SERIAL_OFFSET && offsetof(type, after) >= SERIAL_OFFSET + sizeof(unsigned))
_Static_assert(IS_PADDING(Table, lsizenode, metatable), "a table has no room for a serial number");
_Static_assert(IS_PADDING(LClosure, nupvalues, gclist), "a function has no room for a serial number");
_Static_assert(IS_PADDING(lua_State, status, top), "a coroutine has no room for a serial number");

static inline void *with_serial(void *object) {
  lua_last_serial++;
  memcpy((char *)object + SERIAL_OFFSET, &lua_last_serial, sizeof(unsigned));
  return object;
}

#endif

#ifdef ltable_c

/* C functions and userdata share one hash. Scripts cannot create them, but mlua does so at unpredictable times. */
static unsigned hash_object(const GCObject *object) {
  unsigned serial;
  if (object->gch.tt == LUA_TUSERDATA || (object->gch.tt == LUA_TFUNCTION && object->cl.c.isC)) return 0;
  memcpy(&serial, (const char *)object + SERIAL_OFFSET, sizeof(unsigned));
  return serial * 2654435761u;
}

/* The only light userdata of scripts is cjson.null, whose address is 0. */
static unsigned hash_address(const void *address) { return IntPoint(address); }

#undef IntPoint
#define IntPoint(p) _Generic((p), GCObject *: hash_object, void *: hash_address)(p)

static Table *stock_new_table(lua_State *L, int array, int hash);
Table *luaH_new(lua_State *L, int array, int hash) { return with_meter(with_serial(stock_new_table(L, array, hash))); }
#define luaH_new stock_new_table

#endif

#ifdef lfunc_c

static Closure *stock_new_function(lua_State *L, int upvalues, Table *environment);
Closure *luaF_newLclosure(lua_State *L, int upvalues, Table *environment) {
  return with_serial(stock_new_function(L, upvalues, environment));
}
#define luaF_newLclosure stock_new_function

#endif

#ifdef lstate_c

_Thread_local unsigned lua_last_serial;

/* The numbers of a new state's own objects do not depend on the thread's earlier states. */
#undef luai_userstateopen
#define luai_userstateopen(L) (lua_last_serial = 0, with_serial(L))

static lua_State *stock_new_thread(lua_State *L);
lua_State *luaE_newthread(lua_State *L) { return with_serial(stock_new_thread(L)); }
#define luaE_newthread stock_new_thread

#endif

#ifdef ldebug_c

/* A run begins by setting its hook, which restarts the count of instructions. This restarts the rest. */
LUA_API int stock_set_hook(lua_State *L, lua_Hook hook, int mask, int count);
LUA_API int lua_sethook(lua_State *L, lua_Hook hook, int mask, int count) {
  if (hook == NULL) lua_meter = (Meter){0};
  if (hook != NULL && L->ci == L->base_ci) {
    lua_last_serial = 0;
    start_meter(L);
    /* The call stack doubles until it overflows. An earlier overflow leaves a size that leads to another depth. */
    if (L->size_ci & (L->size_ci - 1)) luaD_reallocCI(L, BASIC_CI_SIZE);
  }
  return stock_set_hook(L, hook, mask, count);
}
#define lua_sethook stock_set_hook

#endif

#ifdef lgc_c

/* Changes the type tag of the values whose keys the collector could free. */
static void retag_values(global_State *g, int from, int to, bool is_collected) {
  for (GCObject *object = g->rootgc; object != NULL; object = object->gch.next) {
    if (is_collected) charge_survivor(object);
    if (object->gch.tt != LUA_TTABLE) continue;
    for (Node *node = object->h.node; node < object->h.node + sizenode(&object->h); node++) {
      if (ttype(gval(node)) == from && iscollectable(gkey(node)) && ttype(gkey(node)) != LUA_TDEADKEY) {
        setttype(gval(node), to);
      }
    }
  }
}

static void stock_collect(lua_State *L);
static void protected_collect(lua_State *L, void *unused) { stock_collect(L); }

/*
** In a current state, a collection changes no table. No reference is weak. A removed key stays alive until its
** node is reused, since `next` would mistake a new key at the same address for it.
*/
void luaC_fullgc(lua_State *L) {
  static TString no_key;
  global_State *g = G(L);
  if (!IS_CURRENT(g)) {
    stock_collect(L);
    return;
  }
  TString *mode = g->tmname[TM_MODE];
  g->tmname[TM_MODE] = &no_key;
  retag_values(g, LUA_TNIL, LUA_TNONE, false);
  int status = luaD_rawrunprotected(L, protected_collect, NULL);
  retag_values(g, LUA_TNONE, LUA_TNIL, true);
  charge_strings(&g->strt);
  g->tmname[TM_MODE] = mode;
  if (status != 0) luaD_throw(L, status);
}
#define luaC_fullgc stock_collect

#endif
