// Showing and changing keys, the prompt and the filters.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { describe, it } from 'node:test';

import { button, card, confirm, enter, go, setUp, shoot, shows, signIn, verdict } from './browser.mjs';
import { Demo, waitFor } from './demo.mjs';

/** @typedef {import('playwright-core').Page} Page */

const SEED = process.env.PROPTEST_RNG_SEED ?? '1';
const TEXTS = ['a', ' ', '\\', '\\n', '\\x41', '"', "'", '\n', '\t', 'é', '😀', '\u00a0', '\ufeff', '\u202e', '\u2028', '%', '$&', '{"a": 1}'];
const CONTROLS = ['\r', '\r\n', '\0', '\x1b', '\x7f', '\u0085'];
const INVALID = [[0xff], [0xc3], [0xed, 0xa0, 0x80], [0xc0, 0x80]];

/**
 * Seeded random bytes, made of these fragments.
 * @param {string} name
 * @param {(string | number[])[]} fragments
 */
const random = (name, fragments) =>
  Buffer.concat([...createHash('md5').update(SEED + name).digest()].map((byte) => Buffer.from(fragments[byte % fragments.length])));

/** @type {(page: Page, text: string) => Promise<void>} */
const refusal = (page, text) => shows(page.getByRole('dialog').getByRole('alert'), text);

/** @type {(page: Page, verb?: string) => Promise<void>} */
async function save(page, verb = 'Save') {
  await confirm(page, verb);
  await page.getByRole('dialog').waitFor({ state: 'hidden' });
}

/** @type {(page: Page, text: string) => Promise<void>} */
async function edit(page, text) {
  await button(page, 'Edit').click();
  await page.getByLabel('New value').fill(text);
}

/** @param {Demo} demo */
function tests(demo) {
  const open = setUp(demo);
  /** @param {string[]} command */
  const redis = (...command) => demo.redis(1, ...command);
  /** @param {string} key */
  const openKey = async (key) => {
    const page = await open(1, { permissions: ['clipboard-read', 'clipboard-write'] });
    await go(page, 'Keys');
    await enter(page, 'Pattern', key);
    return page;
  };

  it('saves text as text and JSON as JSON, and escapes only binary values', async () => {
    await redis('SET', 'text', String.raw`{"a":"x\ny","n":1}`);
    const page = await openKey('text');
    await button(page, 'Copy JSON').click();
    await shows(page.getByRole('status'), 'Copied');
    await edit(page, (await page.evaluate(() => navigator.clipboard.readText())).replace('1', '2'));
    await save(page);
    assert.deepEqual(JSON.parse(await redis('GET', 'text')), { a: 'x\ny', n: 2 });
    await edit(page, String.raw`C:\new\table`);
    await save(page);
    assert.equal(await redis('GET', 'text'), String.raw`C:\new\table`);
    await shows(card(page, 'Value'), String.raw`C:\new\table`);

    await button(page, 'Edit').click();
    await button(page, 'Edit as binary').click();
    assert.equal(await page.getByLabel('New value').inputValue(), String.raw`C:\\new\\table`);
    await page.getByLabel('New value').fill(String.raw`\q`);
    await confirm(page, 'Save');
    await refusal(page, 'must be doubled');
    await page.getByLabel('New value').fill(String.raw`\xff\\`);
    await save(page);
    assert.equal(await redis('--no-raw', 'GET', 'text'), String.raw`"\xff\\"`);
    await shows(card(page, 'Value'), 'Binary, shown with escapes');

    await redis('JSON.SET', 'json', '$', '{"a":1}');
    await enter(page, 'Pattern', 'json');
    for (const text of [String.raw`C:\temp`, 'say "hi"']) {
      await edit(page, '1 2');
      await confirm(page, 'Save');
      await refusal(page, 'JSON');
      await page.getByLabel('New value').fill(JSON.stringify(text));
      await save(page);
      assert.deepEqual(JSON.parse(await redis('JSON.GET', 'json')), { a: text });
    }
  });

  it(`keeps the bytes of any value that is saved unchanged (seed ${SEED})`, async () => {
    const kinds = [TEXTS, TEXTS.map((text) => text.replace('\n', '\r\n')), [...TEXTS, ...CONTROLS], [...TEXTS, ...CONTROLS, ...INVALID]];
    /** @type {(name: string) => Buffer[]} */
    const values = (name) => kinds.map((fragments, index) => random(name + index, fragments));
    const members = values('member').slice(0, 3).map((name, index) => [String(name), [String(values('json')[index]), 0.1]]);
    const page = await openKey('');
    for (const [create, get] of /** @type {[(string | Buffer)[], string[]][]} */ ([
      [['SET', 'any:string', values('string')[0]], ['GET']],
      [['RPUSH', 'any:list', '', '\n a\n', ...values('list')], ['LRANGE', '0', '-1']],
      [['HSET', 'any:hash', values('field')[3], values('hash')[3]], ['HGETALL']],
      [['ZADD', 'any:zset', '0.30000000000000004', values('zset')[3]], ['ZRANGE', '0', '-1', 'WITHSCORES']],
      [['JSON.SET', 'any:json', '$', JSON.stringify(Object.fromEntries(members))], ['JSON.GET']],
    ])) {
      const key = String(create[1]);
      const stored = () => redis('--no-raw', get[0], key, ...get.slice(1));
      await redis('--quoted-input', ...create.map((word) => `"${Buffer.from(word).toString('hex').replace(/../g, '\\x$&')}"`));
      const before = await stored();
      await enter(page, 'Pattern', key);
      await button(page, 'Edit').first().waitFor();
      for (const opener of await button(page, 'Edit').all()) {
        const revision = await redis('RAFT.REVISION', key);
        await opener.click();
        await save(page);
        // ZADD does not write an equal score.
        assert.equal(await redis('RAFT.REVISION', key) === revision, create[0] === 'ZADD', key);
        assert.equal(await stored(), before);
      }
    }
  });

  it('changes a key only as it was shown, and again after a reload', async () => {
    await redis('SET', 'key', 'old', 'EX', '7000');
    const page = await openKey('key');
    const dialog = page.getByRole('dialog');
    /** @type {(verb: string, value: string) => Promise<void>} */
    const isRefusedOnce = async (verb, value) => {
      await redis('SET', 'key', value);
      await confirm(page, verb);
      await refusal(page, 'has changed');
      assert.deepEqual([await redis('GET', 'key'), await redis('TTL', 'key')], [value, '-1']);
      await confirm(page, 'Reload');
      await shows(dialog, new RegExp(`does not expire|It is now: ${value}`));
      await shoot(page, `reloaded-${value}`);
      await save(page, verb);
    };
    await button(page, 'Expiry').click();
    await shows(dialog, /key in database 0This string expires in 1 h \d+ min/);
    await confirm(page, 'Save');
    assert.equal(await dialog.locator('input:invalid').count(), 1);
    await page.getByLabel('Seconds').fill('5000');
    await isRefusedOnce('Save', 'second');
    assert.ok(Math.abs(Number(await redis('TTL', 'key')) - 4500) <= 500);

    await edit(page, 'after the expiry');
    await save(page);
    await button(page, 'Expiry').click();
    await page.getByLabel('Never expire').check();
    await save(page);
    assert.deepEqual([await redis('GET', 'key'), await redis('TTL', 'key')], ['after the expiry', '-1']);

    await edit(page, 'typed');
    await isRefusedOnce('Save', 'third');
    assert.equal(await redis('GET', 'key'), 'typed');
    await button(page, 'Delete').click();
    await isRefusedOnce('Delete key', 'fourth');
    assert.equal(await redis('EXISTS', 'key'), '0');
  });

  it('opens a name with wildcards, and closes it when the database changes', async () => {
    await redis('MSET', 'cart[1]', 'exact', 'cart1', 'match');
    const page = await openKey('cart[1]');
    await shows(card(page, 'Value'), /Database 0.*exact/);
    assert.deepEqual(await card(page, 'Browse').locator('tbody th').allTextContents(), ['cart[1]', 'cart1']);
    await enter(page, 'Database', '1');
    await shows(card(page, 'Value'), 'No key selected');
    await redis('-n', '1', 'SET', 'cart[1]', 'other');
    await enter(page, 'Pattern', 'cart[1]');
    await edit(page, 'new');
    await shows(page.getByRole('dialog'), 'cart[1] in database 1');
    await save(page);
    assert.deepEqual([await redis('GET', 'cart[1]'), await redis('-n', '1', 'GET', 'cart[1]')], ['exact', 'new']);
  });

  it('shows long values whole, and edits them or says why not', async () => {
    const [long, numbers] = [`${'x'.repeat(2500)}end`, Array(4500).fill(1)];
    await redis('RPUSH', 'long:list', long);
    await redis('JSON.SET', 'long:json', '$', JSON.stringify({ numbers }));
    await redis('SET', 'long:string', `${'x'.repeat(16_383)}é!`);
    const page = await openKey('long:list');
    const value = card(page, 'Value');
    await button(page, 'Show 503 more characters').click();
    await shows(value, long);
    await enter(page, 'Pattern', 'long:json');
    await button(page, 'Edit').click();
    await page.getByLabel('New value').evaluate((/** @type {HTMLTextAreaElement} */ area) => (area.value = area.value.replace('1', '2')));
    await save(page);
    assert.deepEqual(JSON.parse(await redis('JSON.GET', 'long:json')), { numbers: numbers.with(0, 2) });
    await enter(page, 'Pattern', 'long:string');
    await shows(value, 'xxToo large to edit here');
    await value.getByRole('button', { name: 'Next' }).click();
    await value.getByText('é!', { exact: true }).waitFor();
  });

  it('ranks lists by all their elements', async () => {
    await redis('-n', '2', 'EVAL', `
      for i = 1, 505 do redis.call('RPUSH', 'late', string.rep('x', i > 5 and 2048 or 1)) end
      for i = 1, 1200 do redis.call('RPUSH', 'early', string.rep('x', i > 1 and 1 or 64000)) end
      redis.call('SET', 'middle', string.rep('x', 204800))`, '0');
    const page = await openKey('');
    await enter(page, 'Database', '2');
    await card(page, 'Largest keys').getByRole('button', { name: 'Scan' }).click();
    await shows(card(page, 'Largest keys'), /late1,010 KiBmiddle200 KiBearly82\.\d KiB/);
  });

  it('runs each pasted line, and says when a write may have been applied', async () => {
    const page = await open(1);
    await go(page, 'Prompt');
    await enter(page, 'Command', 'RPUSH pasted a\r\nSELECT 1\nRPUSH pasted b\n');
    await save(page, 'Run commands');
    assert.deepEqual([await redis('LRANGE', 'pasted', '0', '-1'), await redis('-n', '1', 'LRANGE', 'pasted', '0', '-1')], ['a', 'b']);

    await enter(page, 'Command', 'INCR lost\nINCR lost');
    await page.getByRole('dialog').waitFor();
    await page.route('**/ui/commands', (route) => route.fetch().then(() => route.abort()));
    await save(page, 'Run commands');
    await shows(page.getByRole('log'), /Not run after that failure.*may have been applied/);
    assert.equal(await redis('-n', '1', 'GET', 'lost'), '1');
    await shoot(page, 'lost-reply');

    await page.unroute('**/ui/commands');
    await enter(page, 'Command', 'INCR resent');
    await page.getByRole('dialog').waitFor();
    // As a browser does when a connection breaks.
    await page.route('**/ui/commands', (route) => route.fetch().then(() => route.continue()));
    await save(page, 'Run command');
    await shows(page.getByRole('log').getByRole('article').first(), /INCR resent.*may have been applied/);
    assert.equal(await redis('-n', '1', 'GET', 'resent'), '1');
  });

  it("filters without regard to case, and by Redis's option names", async () => {
    demo.spawn('redis-cli', ['-p', `${demo.node(1).port}`]).stdin.write('CLIENT SETNAME Worker\n');
    await waitFor('the client', async () => (await redis('CLIENT', 'LIST')).includes('Worker'));
    const page = await open(1);
    await go(page, 'Clients');
    await enter(page, 'Filter', 'wORKER');
    await shows(card(page, 'Connections'), /1 client.*Worker/);
    await go(page, 'Config');
    await enter(page, 'Filter', 'MaxMemory-Policy');
    assert.deepEqual(await page.locator('tbody tr').allTextContents(), ['limits.eviction_policymaxmemory-policynoeviction']);
  });

  it('offers only the changes that the ACL allows', async () => {
    await redis('ACL', 'SETUSER', 'reader', 'on', '>password', '+@all', '-@write', '-client|kill', '~*', '(+@all ~own)');
    await redis('MSET', 'own', 'mine', 'foreign', 'theirs');
    const page = await open(1);
    await button(page, 'Switch user').click();
    await signIn(page, 'reader', 'password');
    await go(page, 'Keys');
    for (const [key, value, buttons] of /** @type {const} */ ([['own', 'mine', ['Expiry', 'Delete', 'Edit']], ['foreign', 'theirs', []]])) {
      await enter(page, 'Pattern', key);
      await shows(card(page, 'Value'), value);
      assert.deepEqual(await card(page, 'Value').getByRole('button').allTextContents(), buttons);
    }
  });

  return open;
}

describe('keys on Kiwi, with TLS and a client certificate', () => void tests(new Demo({ hasTls: true })));

describe('keys on the embedded engine', () => {
  const demo = new Demo({ isEmbedded: true });
  const open = tests(demo);

  it('starts the demo again after `default` has got a password', async () => {
    await demo.redis(1, 'ACL', 'SETUSER', 'default', 'resetpass', '>secret');
    await demo.halt();
    await demo.launch();
    const page = await open(1);
    await signIn(page, '', 'secret');
    await verdict(page, 'Healthy');
  });
});
