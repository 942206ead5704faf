/*
** Hashes all bytes of a string. Lua's own hash reads at most 32, so similar strings collide.
**
** `table_hash` decides the order of a table's keys, and so the results of log entries. It must never change.
*/

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "tables would have another order than on other nodes");

enum { LANES = 4 };

typedef struct HashKey {
  uint64_t lanes[LANES], mask, start, end;
} HashKey;

static inline uint64_t fold(uint64_t a, uint64_t b) {
  __uint128_t product = (__uint128_t)a * b;
  return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t word(const char *bytes, size_t count) {
  uint64_t value = 0;
  memcpy(&value, bytes, count);
  return value;
}

static inline uint64_t absorb(const HashKey *key, uint64_t state, uint64_t a, uint64_t b) {
  return fold(a ^ key->mask, b ^ state);
}

/* Folded multiplications in independent lanes, which are about as fast as copying the string. */
static inline unsigned keyed_hash(const HashKey *key, const char *text, size_t length) {
  const char *end = text + length;
  uint64_t hash = key->start;
  if (length > 16 * LANES) {
    uint64_t lanes[LANES];
    memcpy(lanes, key->lanes, sizeof lanes);
    while (end - text > 16 * LANES) {
#pragma GCC unroll 4
      for (int at = 0; at < LANES; at++, text += 16) {
        lanes[at] = absorb(key, lanes[at], word(text, 8), word(text + 8, 8));
      }
    }
    for (int at = 0; at < LANES; at++) hash = absorb(key, hash, lanes[at], 0);
  }
  for (; end - text > 16; text += 16) hash = absorb(key, hash, word(text, 8), word(text + 8, 8));
  size_t rest = end - text;
  if (rest >= 8) hash = absorb(key, hash, word(text, 8), word(end - 8, 8));
  else if (rest >= 4) hash = absorb(key, hash, word(text, 4), word(end - 4, 4));
  else if (rest > 0) hash = absorb(key, hash, word(text, 1) << 8 | word(text + rest / 2, 1), word(end - 1, 1));
  return absorb(key, key->end, hash, length);
}

/*
** A short string has the same hash as in Redis. That one reads a byte at a time, which is slower than what a long string
** pays for. The key is no secret, but collisions in a table are metered.
*/
static inline unsigned table_hash(const char *text, size_t length) {
  enum { LONGEST_SHORT = 64 };
  /* The first hexadecimal digits of pi's fraction. */
  static const HashKey key = {
      .lanes = {0x243f6a8885a308d3, 0x13198a2e03707344, 0xa4093822299f31d0, 0x082efa98ec4e6c89},
      .mask = 0x452821e638d01377,
      .start = 0xbe5466cf34e90c6c,
      .end = 0xc0ac29b7c97c50dd,
  };
  if (length > LONGEST_SHORT) return keyed_hash(&key, text, length);
  unsigned hash = length;
  while (length > 0) hash ^= (hash << 5) + (hash >> 2) + (unsigned char)text[--length];
  return hash;
}
