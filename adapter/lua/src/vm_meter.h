/*
** Counts the work inside Lua 5.1.5 whose time depends on its operands. `vm_meter.rs` adds it to a run's instructions.
**
** Each section redefines macros and functions that one source file of Lua uses. Only what is the same on every node
** may be counted: nothing that depends on addresses, on the string table, or on what the state has run before.
*/

#include <math.h>
#include <stdbool.h>
#include <stdint.h>

/* Prices are in steps. */
enum {
  INSTRUCTION = 4,
  /* Reading or writing the next slot of an array. */
  SLOT = 1,
  /* Following a link of a list. */
  LINK = 2,
  /* Passing a value to a function or back, in a list of more than FREE_VALUES. */
  VALUE = 2,
  FREE_VALUES = 16,
  CONCATENATION = 50 * INSTRUCTION,
  FORMATTED_INTEGER = 8 * INSTRUCTION,
  FORMATTED_FLOAT = 80 * INSTRUCTION,
  PARSED_FLOAT = 10 * INSTRUCTION,
  RAISED_ERROR = 20 * INSTRUCTION,
  /* Visiting an object, a string or a table's node in a collection. */
  COLLECTED_OBJECT = 16 * INSTRUCTION,
  COLLECTED_ITEM = 8 * INSTRUCTION,
  /* The bytes that cost a step when they are copied or compared. */
  BYTES = 8,
  /* The hook runs after this many steps, however few instructions have taken them. */
  BATCH = 2000 * INSTRUCTION,
};

typedef struct Meter {
  /* The steps until the end of the batch. */
  int64_t fuel;
  /* The steps of earlier batches. */
  int64_t steps;
  double limit;
  /* The instructions that Rust has read. */
  int64_t reported;
  /* The bytes of concatenations that Rust has not read. */
  uint64_t concatenated;
  /* The coroutine that executes. NULL between runs, and under older cost models. */
  lua_State *running;
  /* The table through which Rust reads the meter. */
  const Table *gauge;
  /* The run fails and its results are discarded, so any work may be cut short. */
  bool is_stopped;
  bool is_out_of_memory;
} Meter;

extern _Thread_local Meter lua_meter __attribute__((tls_model("initial-exec")));
void lua_end_batch(void) __attribute__((cold));

static inline void charge(int64_t steps) {
  if (__builtin_expect((lua_meter.fuel -= steps) < 0, 0)) lua_end_batch();
}

/*
** Only the tables that a run creates are metered. The others are small, and the registry's layout differs between
** nodes. The collector does not use this bit of `marked`.
*/
#define METERED_BIT 7

static inline Table *with_meter(Table *table) {
  if (lua_meter.running != NULL) l_setbit(table->marked, METERED_BIT);
  return table;
}

#ifdef lstate_c

_Thread_local Meter lua_meter;

void lua_end_batch(void) {
  Meter *meter = &lua_meter;
  meter->steps += BATCH - meter->fuel;
  meter->fuel = BATCH;
  if (meter->running == NULL) return;
  if (meter->steps > meter->limit) meter->is_stopped = true;
  /* The hook charges for a whole period, so the instructions that are skipped here are refunded. */
  if (meter->running->hookcount > 1) {
    meter->steps -= (meter->running->hookcount - 1) * INSTRUCTION;
    meter->running->hookcount = 1;
  }
}

#undef luai_userstateclose
#define luai_userstateclose(L) (lua_meter = (Meter){0})

#endif

#ifdef lapi_c

/* The gauge's length is what is new since the last reading. No other safe call is cheap and cannot fail. */
static size_t read_meter(Meter *meter) {
  int64_t work = (meter->steps + BATCH - meter->fuel) / INSTRUCTION - meter->reported;
  work = work < 0 ? 0 : work > INT32_MAX ? INT32_MAX : work;
  uint64_t bytes = meter->concatenated > INT32_MAX ? INT32_MAX : meter->concatenated;
  meter->reported += work;
  meter->concatenated -= bytes;
  return (uint64_t)meter->is_out_of_memory << 63 | bytes << 32 | (uint64_t)meter->is_stopped << 31 | work;
}

static TValue *index2adr(lua_State *L, int index);
LUA_API size_t stock_length(lua_State *L, int index);
LUA_API size_t lua_objlen(lua_State *L, int index) {
  const TValue *value = index2adr(L, index);
  return ttistable(value) && hvalue(value) == lua_meter.gauge ? read_meter(&lua_meter) : stock_length(L, index);
}
#define lua_objlen stock_length

#endif

#ifdef lmem_c

/* Some callers ignore a failed allocation, and whether one fails depends on the state. */
#define luaD_throw(L, status) (lua_meter.is_out_of_memory = true, luaD_throw(L, status))

#endif

#ifdef ldo_c

LUA_API int stock_resume(lua_State *L, int arguments);
LUA_API int lua_resume(lua_State *L, int arguments) {
  lua_State *caller = lua_meter.running;
  if (caller != NULL) lua_meter.running = L;
  int status = stock_resume(L, arguments);
  lua_meter.running = caller;
  return status;
}
#define lua_resume stock_resume

#endif

#ifdef ltable_c

/* Every loop over a table `t` tests slots for nil or follows a collision chain. Small tables are free. */
static inline void charge_table(const Table *t, int steps) {
  if ((t->lsizenode > 3 || t->sizearray > 32) && testbit(t->marked, METERED_BIT)) charge(steps);
}

#undef ttisnil
#define ttisnil(value) (charge_table(t, SLOT), ttype(value) == LUA_TNIL)
#undef gnext
#define gnext(node) (*(charge_table(t, LINK), &(node)->i_key.nk.next))

/* One rehash takes quadratic time if the keys collide only at the new size. A stopped run drops the rest. */
#undef setobjt2t
#define setobjt2t(L, to, from) \
  if (!lua_meter.is_stopped || !testbit(t->marked, METERED_BIT)) setobj(L, to, from)

/* A binary search in the array part is short too. */
static int stock_border(Table *t);
int luaH_getn(Table *t) {
  lu_byte marked = t->marked;
  if (t->sizearray > 0 && ttype(&t->array[t->sizearray - 1]) == LUA_TNIL) resetbit(t->marked, METERED_BIT);
  int border = stock_border(t);
  t->marked = marked;
  return border;
}
#define luaH_getn stock_border

#endif

#ifdef lvm_c

static inline void charge_values(ptrdiff_t count) {
  if (count > FREE_VALUES) charge(count * VALUE);
}

#define luaD_precall(L, function, results) (charge_values(L->top - (function)), luaD_precall(L, function, results))
#define luaD_poscall(L, first) (charge_values(L->top - (first)), luaD_poscall(L, first))

/* `...` reserves room for its values. */
static inline void reserve_values(lua_State *L, int count) {
  charge_values(count);
  luaD_checkstack(L, count);
}
#undef luaD_checkstack
#define luaD_checkstack reserve_values

/* One instruction can clear 250 registers. */
#undef setnilvalue
#define setnilvalue(value) (charge(SLOT), setttype(value, LUA_TNIL))

/* One access can pass through 100 metatables. The functions that follow them shadow `loop` with their counter. */
enum { loop = 0 };
#undef fasttm
#define fasttm(L, metatable, event) (loop > 1 ? charge(2 * INSTRUCTION) : (void)0, gfasttm(G(L), metatable, event))

/* One instruction can concatenate many times. Only Lua code is sure to run in a protected call. */
static char *concatenation_buffer(lua_State *L, Mbuffer *buffer, size_t bytes) {
  if (lua_meter.is_stopped && L->allowhook && isLua(L->ci)) luaD_throw(L, LUA_ERRMEM);
  char *space = luaZ_openspace(L, buffer, bytes);
  lua_meter.concatenated += bytes;
  charge(CONCATENATION + bytes / BYTES);
  return space;
}
#define luaZ_openspace concatenation_buffer

/* Strings are compared in parts that end at a zero byte. `ll` and `lr` are their remaining lengths. */
#undef strcoll
#define strcoll(l, r) (charge((l) == getstr(ls) ? (ll < lr ? ll : lr) / BYTES : 2 * INSTRUCTION), strcoll(l, r))

/* Short integers are too frequent to take the time of `strtod`. */
static int parse_number(const char *text, lua_Number *result) {
  int64_t integer = 0, digits = 0;
  while (digits < 15 && text[digits] >= '0' && text[digits] <= '9') integer = 10 * integer + text[digits++] - '0';
  if (digits > 0 && text[digits] == '\0') {
    *result = integer;
    return 1;
  }
  /* One call of `math.max` can convert thousands of strings. */
  if (lua_meter.is_stopped) return 0;
  charge(PARSED_FLOAT + strlen(text) * LINK);
  return luaO_str2d(text, result);
}
#define luaO_str2d parse_number

/* Integers have the same text as with `sprintf`, and are too frequent to take its time. */
static void format_number(char *text, lua_Number number) {
  if (!(fabs(number) < 1e14 && number == (int64_t)number)) {
    charge(FORMATTED_FLOAT);
    lua_number2str(text, number);
    return;
  }
  char digits[16], *first = digits + sizeof digits;
  int64_t rest = fabs(number);
  *--first = '\0';
  do *--first = '0' + rest % 10;
  while ((rest /= 10) != 0);
  if (signbit(number)) *--first = '-';
  charge(FORMATTED_INTEGER);
  strcpy(text, first);
}
#undef lua_number2str
#define lua_number2str format_number

#endif

#ifdef lfunc_c

/* A new function searches the open upvalues for each of its own. */
#undef ngcotouv
#define ngcotouv(object) (charge(LINK), &(object)->uv)

#endif

#ifdef lmathlib_c

/* The C library can take a step for each bit of the quotient. */
static double metered_fmod(double dividend, double divisor) {
  double bits = logb(dividend) - logb(divisor);
  if (isfinite(bits) && bits > 32) charge(bits * INSTRUCTION);
  return fmod(dividend, divisor);
}
#define fmod metered_fmod

#endif

#ifdef ldebug_c

/* Starts the meter, if the state has a gauge. Its field `limit` is the run's limit in instructions. */
static void start_meter(lua_State *L) {
  lua_meter = (Meter){.fuel = BATCH};
  if (!IS_CURRENT(G(L))) return;
  Table *gauge = hvalue(luaH_getstr(hvalue(registry(L)), luaS_newliteral(L, "gauge")));
  lua_meter.limit = nvalue(luaH_getstr(gauge, luaS_newliteral(L, "limit"))) * INSTRUCTION;
  lua_meter.gauge = gauge;
  lua_meter.running = L;
}

/* An error message finds the name of a variable by reading the function's code and its list of locals. */
#undef GET_OPCODE
#define GET_OPCODE(instruction) (charge(LINK), cast(OpCode, (instruction) >> POS_OP & MASK1(SIZE_OP, 0)))
#define luaF_getlocalname(function, n, pc) (charge((function)->sizelocvars * SLOT), luaF_getlocalname(function, n, pc))
#define luaO_chunkid(out, source, size) (charge(strlen(source) / 2), luaO_chunkid(out, source, size))

/* A traceback walks the call stack for each of its lines. */
LUA_API int stock_get_stack(lua_State *L, int level, lua_Debug *frame);
LUA_API int lua_getstack(lua_State *L, int level, lua_Debug *frame) {
  if (level > 0 && lua_meter.is_stopped) return 0;
  ptrdiff_t depth = L->ci - L->base_ci;
  if (level > 0) charge((level < depth ? level : depth) * LINK);
  return stock_get_stack(L, level, frame);
}
#define lua_getstack stock_get_stack

/* An error in the hook stops the run, because its handler would not be counted. An overflow copies the call stack. */
static bool may_handle_error(lua_State *L) {
  if (lua_meter.running != NULL && !L->allowhook) lua_meter.is_stopped = true;
  charge(RAISED_ERROR + (L->ci - L->base_ci) * LINK);
  return !lua_meter.is_stopped;
}
#define luaD_call(L, handler, results) (may_handle_error(L) ? luaD_call(L, handler, results) : (void)0)
#define luaD_throw(L, status) (may_handle_error(L), luaD_throw(L, status))

#endif

#ifdef lcode_c

/* Each condition walks the list of earlier jumps. */
#undef GETARG_sBx
#define GETARG_sBx(instruction) (charge(LINK), GETARG_Bx(instruction) - MAXARG_sBx)

#endif

#ifdef lparser_c

/* A name is searched among the variables of all enclosing functions. */
static void next_token(LexState *lexer) {
  if (lua_meter.is_stopped) luaX_lexerror(lexer, "too complex to compile", 0);
  luaX_next(lexer);
  if (lexer->t.token != TK_NAME) return;
  for (FuncState *function = lexer->fs; function != NULL; function = function->prev) {
    charge(LINK + (function->nactvar + function->f->nups) * SLOT);
  }
}
#define luaX_next next_token

#endif

#ifdef lgc_c

/* Charges for an object that has survived a collection. The garbage was paid for when it was allocated. */
static void charge_survivor(const GCObject *object) {
  int64_t slots = 0, nodes = 0;
  switch (object->gch.tt) {
    case LUA_TTABLE: slots = object->h.sizearray, nodes = sizenode(&object->h); break;
    case LUA_TTHREAD: slots = object->th.stacksize + object->th.size_ci; break;
    case LUA_TFUNCTION: slots = object->cl.c.nupvalues; break;
    case LUA_TPROTO: slots = object->p.sizek + object->p.sizep + object->p.sizelocvars + object->p.sizeupvalues; break;
  }
  charge(COLLECTED_OBJECT + slots * INSTRUCTION + (nodes > 1 ? nodes * COLLECTED_ITEM : 0));
}

/* Only a fresh state collects during a run, so its string table is the same on every node. */
static void charge_strings(const stringtable *strings) {
  charge((int64_t)strings->nuse * COLLECTED_ITEM + (int64_t)strings->size * LINK);
}

#endif
