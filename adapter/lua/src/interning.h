/*
** Interns strings by a hash with a random key.
**
** Without a key, a script could put all its strings into one bucket. That cannot be metered, because the buckets hold
** the strings of earlier runs too. Tables use `table_hash`, so the key shows in no result.
*/

#include "string_hash.h"

/*
** A string has room for one hash, and most strings never become keys. So it holds its hash in the string table, and has
** this bit of `marked` set, until a table needs the other. Its creation has paid for both.
*/
#define INTERNING_HASH_BIT 7

#ifdef ltable_c

static __attribute__((noinline, cold)) void set_table_hash(TString *string) {
  string->tsv.hash = table_hash(getstr(string), string->tsv.len);
  resetbit(string->tsv.marked, INTERNING_HASH_BIT);
}

static inline unsigned hash_string_key(unsigned *field) {
  TString *string = (TString *)((char *)field - offsetof(TString, tsv.hash));
  if (testbit(string->tsv.marked, INTERNING_HASH_BIT)) set_table_hash(string);
  return *field;
}

static inline unsigned hash_boolean_key(const int *field) { return *field; }

/* A table passes this the field with a string's hash, or with a boolean. */
#undef lmod
#define lmod(field, size) (_Generic((field), unsigned: hash_string_key, int: hash_boolean_key)(&(field)) & ((size) - 1))

#endif

#ifdef lapi_c

/* LUA_GCSETSTEPMUL, which lua.h defines only after this file. */
enum { SET_STEP_MULTIPLIER = 7 };

/*
** Gives the strings their new hashes and buckets when the state becomes current. No table may have a key of 32 bytes or
** more yet. Shorter strings keep their hashes.
*/
LUA_API int stock_gc(lua_State *L, int option, int value);
LUA_API int lua_gc(lua_State *L, int option, int value) {
  if (option != SET_STEP_MULTIPLIER || value != 0) return stock_gc(L, option, value);
  luaC_fullgc(L);
  int previous = stock_gc(L, option, value);
  stringtable *strings = &G(L)->strt;
  for (int at = 0; at < strings->size; at++) {
    for (GCObject *string = strings->hash[at]; string != NULL; string = string->gch.next) {
      string->ts.tsv.hash = table_hash(getstr(&string->ts), string->ts.tsv.len);
    }
  }
  luaS_resize(L, strings->size);
  return previous;
}
#define lua_gc stock_gc

#endif

#ifdef lstring_c

#include <sys/random.h>
#include <unistd.h>

/* A state stays on its thread. */
static _Thread_local struct {
  HashKey key;
  bool is_drawn;
} secret __attribute__((tls_model("initial-exec")));

static unsigned interning_hash(const TString *string) {
  if (testbit(string->tsv.marked, INTERNING_HASH_BIT)) return string->tsv.hash;
  return keyed_hash(&secret.key, getstr(string), string->tsv.len);
}

/* This reads all strings that have been keys. A run could repeat that if the table shrank. */
static void stock_resize_strings(lua_State *L, int size);
void luaS_resize(lua_State *L, int size) {
  stringtable *strings = &G(L)->strt;
  if (!IS_CURRENT(G(L))) {
    stock_resize_strings(L, size);
    return;
  }
  if (G(L)->gcstate == GCSsweepstring || (size < strings->size && lua_meter.running != NULL)) return;
  if (!secret.is_drawn && getentropy(&secret.key, sizeof secret.key) != 0) luaD_throw(L, LUA_ERRMEM);
  secret.is_drawn = true;
  GCObject **buckets = luaM_newvector(L, size, GCObject *);
  memset(buckets, 0, size * sizeof *buckets);
  for (int at = 0; at < strings->size; at++) {
    for (GCObject *string = strings->hash[at], *next; string != NULL; string = next) {
      GCObject **bucket = &buckets[lmod(interning_hash(&string->ts), size)];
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
  unsigned hash = keyed_hash(&secret.key, text, length);
  for (GCObject *known = strings->hash[lmod(hash, strings->size)]; known != NULL; known = known->gch.next) {
    if (known->ts.tsv.len != length || memcmp(text, getstr(&known->ts), length) != 0) continue;
    if (isdead(G(L), known)) changewhite(known);
    return &known->ts;
  }
  /* `newlstr` would take each string's hash for that of the string table. */
  if (strings->nuse >= (lu_int32)strings->size && strings->size <= MAX_INT / 2) luaS_resize(L, 2 * strings->size);
  TString *string = newlstr(L, text, length, hash);
  l_setbit(string->tsv.marked, INTERNING_HASH_BIT);
  return string;
}

#define luaS_resize stock_resize_strings
#define luaS_newlstr stock_intern

#endif
