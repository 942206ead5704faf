/*
** Interns strings by a keyed hash of all their bytes.
**
** Lua's own hash reads at most 32 bytes and has no key, so a script could put all its strings into one bucket. That
** cannot be metered, because the buckets hold the strings of earlier runs too. Tables keep using Lua's hash, so the key
** shows in no result.
*/

#ifdef lapi_c

/* LUA_GCSETSTEPMUL, which lua.h defines only after this file. */
enum { SET_STEP_MULTIPLIER = 7 };

/* Moves the strings to their new buckets when the state becomes current. */
LUA_API int stock_gc(lua_State *L, int option, int value);
LUA_API int lua_gc(lua_State *L, int option, int value) {
  if (option != SET_STEP_MULTIPLIER || value != 0) return stock_gc(L, option, value);
  luaC_fullgc(L);
  int previous = stock_gc(L, option, value);
  luaS_resize(L, G(L)->strt.size);
  return previous;
}
#define lua_gc stock_gc

#endif

#ifdef lstring_c

#include <sys/random.h>
#include <unistd.h>

enum { LANES = 4 };

/* A state stays on its thread. */
static _Thread_local struct {
  uint64_t lanes[LANES], mask, start, end;
  bool is_drawn;
} key __attribute__((tls_model("initial-exec")));

static inline uint64_t fold(uint64_t a, uint64_t b) {
  __uint128_t product = (__uint128_t)a * b;
  return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t word(const char *bytes, size_t count) {
  uint64_t value = 0;
  memcpy(&value, bytes, count);
  return value;
}

static inline uint64_t absorb(uint64_t state, uint64_t a, uint64_t b) { return fold(a ^ key.mask, b ^ state); }

/* Folded multiplications in independent lanes, which are about as fast as copying the string. */
static unsigned keyed_hash(const char *text, size_t length) {
  const char *end = text + length;
  uint64_t hash = key.start;
  if (length > 16 * LANES) {
    uint64_t lanes[LANES];
    memcpy(lanes, key.lanes, sizeof lanes);
    while (end - text > 16 * LANES) {
#pragma GCC unroll 4
      for (int at = 0; at < LANES; at++, text += 16) lanes[at] = absorb(lanes[at], word(text, 8), word(text + 8, 8));
    }
    for (int at = 0; at < LANES; at++) hash = absorb(hash, lanes[at], 0);
  }
  for (; end - text > 16; text += 16) hash = absorb(hash, word(text, 8), word(text + 8, 8));
  size_t rest = end - text;
  if (rest >= 8) hash = absorb(hash, word(text, 8), word(end - 8, 8));
  else if (rest >= 4) hash = absorb(hash, word(text, 4), word(end - 4, 4));
  else if (rest > 0) hash = absorb(hash, word(text, 1) << 8 | word(text + rest / 2, 1), word(end - 1, 1));
  return absorb(key.end, hash, length);
}

/* Lua's own hash, which decides the order of a table's keys. */
static unsigned table_hash(const char *text, size_t length) {
  unsigned hash = length;
  size_t step = (length >> 5) + 1;
  for (size_t at = length; at >= step; at -= step) hash ^= (hash << 5) + (hash >> 2) + (unsigned char)text[at - 1];
  return hash;
}

/* A string has no room for a second hash, so this reads them all. A run could repeat that if the table shrank. */
static void stock_resize_strings(lua_State *L, int size);
void luaS_resize(lua_State *L, int size) {
  stringtable *strings = &G(L)->strt;
  if (!IS_CURRENT(G(L))) {
    stock_resize_strings(L, size);
    return;
  }
  if (G(L)->gcstate == GCSsweepstring || (size < strings->size && lua_meter.running != NULL)) return;
  if (!key.is_drawn && getentropy(&key, offsetof(__typeof__(key), is_drawn)) != 0) luaD_throw(L, LUA_ERRMEM);
  key.is_drawn = true;
  GCObject **buckets = luaM_newvector(L, size, GCObject *);
  memset(buckets, 0, size * sizeof *buckets);
  for (int at = 0; at < strings->size; at++) {
    for (GCObject *string = strings->hash[at], *next; string != NULL; string = next) {
      GCObject **bucket = &buckets[lmod(keyed_hash(getstr(&string->ts), string->ts.tsv.len), size)];
      next = string->gch.next;
      string->gch.next = *bucket;
      *bucket = string;
    }
  }
  luaM_freearray(L, strings->hash, strings->size, GCObject *);
  strings->hash = buckets;
  strings->size = size;
}

static TString *newlstr(lua_State *L, const char *text, size_t length, unsigned hash);
static TString *stock_intern(lua_State *L, const char *text, size_t length);
TString *luaS_newlstr(lua_State *L, const char *text, size_t length) {
  stringtable *strings = &G(L)->strt;
  if (!IS_CURRENT(G(L))) return stock_intern(L, text, length);
  unsigned hash = keyed_hash(text, length);
  for (GCObject *known = strings->hash[lmod(hash, strings->size)]; known != NULL; known = known->gch.next) {
    if (known->ts.tsv.len != length || memcmp(text, getstr(&known->ts), length) != 0) continue;
    if (isdead(G(L), known)) changewhite(known);
    return &known->ts;
  }
  /* `newlstr` would grow the table by Lua's own hash. */
  if (strings->nuse >= (lu_int32)strings->size && strings->size <= MAX_INT / 2) luaS_resize(L, 2 * strings->size);
  TString *string = newlstr(L, text, length, hash);
  string->tsv.hash = table_hash(text, length);
  return string;
}

#define luaS_resize stock_resize_strings
#define luaS_newlstr stock_intern

#endif
