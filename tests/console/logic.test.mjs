// The console's calculations, without a browser.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { formatReply } from '../../proxy/console/commands.mjs';
import { bytes, duration, latency } from '../../proxy/console/format.mjs';
import { axis, quantile, rate, sum } from '../../proxy/console/series.mjs';
import { glob, namesOf, unescaped, withoutPartial } from '../../proxy/console/text.mjs';

/** @type {(values: [number, number][], labels?: Record<string, string>) => HistorySeries} */
const series = (values, labels = {}) => ({ labels, values });

test('a rate sums all counters, and counts a new one from zero', () => {
  const times = axis([[10, 1], [20, 1], [25, 1], [35, 1]], 10);
  const [get, set] = [series([[10, 100], [20, 150], [25, 150], [35, 150]]), series([[25, 40], [35, 40]])];
  assert.deepEqual(rate(times, [get, set]), [null, 5, 8, 0]);
  assert.deepEqual(rate(times, []), [null, 0, 0, 0]);
});

test('a restart and a pause are gaps, also if the counter has passed its old value', () => {
  const times = axis([[10, 1], [20, 1], [30, 22], [40, 22], [100, 22]], 10);
  assert.deepEqual(times.map(({ time }) => time), [10, 20, 25, 30, 40, 70, 100]);
  const counter = series([[10, 0], [20, 10], [30, 500], [40, 520], [100, 600]]);
  assert.deepEqual(rate(times, [counter]), [null, 1, null, null, 2, null, null]);
  assert.deepEqual(sum(times, [counter]), [0, 10, null, 500, 520, null, 600]);
});

test('a quantile is of each step alone, and a step without observations has none', () => {
  const times = axis([[1, 0], [2, 0], [3, 0], [4, 0]], 1);
  /** @type {(le: string, counts: number[]) => HistorySeries} */
  const bucket = (le, counts) => series(counts.map((count, index) => [index + 1, count]), { le });
  // In the order of their labels, as the node sends them.
  const buckets = [bucket('+Inf', [900, 1000, 1000, 1001]), bucket('10', [900, 1000, 1000, 1000]), bucket('2', [900, 980, 980, 980])];
  assert.deepEqual(quantile(times, buckets, 0.5), [null, 1.25, null, 10]);
  assert.deepEqual(quantile(times, buckets, 0.9), [null, 6, null, 10]);
  assert.deepEqual(quantile(times, [], 0.5), [null, null, null, null]);
});

test('values have their units', () => {
  assert.deepEqual([0, 512, 1536, 5 * 2 ** 30].map(bytes), ['0 B', '512 B', '1.5 KiB', '5 GiB']);
  assert.deepEqual([0.00025, 0.0123, 2.5].map(latency), ['250 µs', '12.3 ms', '2.5 s']);
  assert.deepEqual([-1, 59, 61, 3720, 90_000].map(duration), ['0 s', '59 s', '1 min', '1 h 2 min', '1 d 1 h']);
});

test('a pattern keeps the escapes of displayed keys and those of the glob', () => {
  assert.equal(glob(String.raw`\xff\n\*\\n*`), String.raw`\xff\n\\*\\\\n*`);
  assert.equal(glob('a\\'), 'a\\\\');
  assert.equal(unescaped(String.raw`\xe2\x80\x8b\\x41\t%`), '\u200b\\x41\t%');
});

test('a typed name is looked up with its escapes and without', () => {
  assert.deepEqual(['a[1]', String.raw`a\[1`, String.raw`\xff`, 'a\\'].map(namesOf), [
    ['a[1]'], ['a[1', String.raw`a\\[1`], [String.raw`\xff`, String.raw`\\xff`], ['a\\\\'],
  ]);
});

test('a page ends before an incomplete character or line break', () => {
  const cuts = String.raw`é \\xc3 \\r \xc2\xa0 \r \\\xc3 \xe9\x94 \xf0\x9f\x98`.split(' ').map((tail) => withoutPartial(`a${tail}`).cut);
  assert.deepEqual(cuts, [0, 0, 0, 0, 1, 1, 2, 3]);
});

test('nested replies are laid out as in redis-cli', () => {
  assert.equal(formatReply(['a"', [null, { integer: '1' }], []]), '1) "a\\""\n2) 1) (nil)\n   2) (integer) 1\n3) (empty array)');
});
