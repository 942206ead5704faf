// The console in Chromium, against real clusters. The suites run one after another, and so do the tests of each.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { browser, button, card, confirm, enter, faults, go, others, row, setUp, shoot, shows, signIn, verdict } from './browser.mjs';
import './cluster.mjs';
import { Demo, waitFor } from './demo.mjs';
import './keys.mjs';

const PAGES = ['Overview', 'Keys', 'Prompt', 'Clients', 'Metrics', 'Timeline', 'Slow log', 'Storage', 'Config'];
const MARKUP = '<img/src=x/onerror=alert(1)>';

describe('the console', () => {
  const demo = new Demo();
  const open = setUp(demo);

  it('shows members, links, throughput and latency', async () => {
    const page = await open(1);
    await verdict(page, 'Healthy');
    await shows(card(page, 'Summary'), /Voters up3 of 3Tolerates 1 failure/);
    for (const id of [1, 2, 3]) await shows(row(page, id), `127.0.0.1:${demo.node(id).port}`);
    await waitFor('six links', async () => (await card(page, 'Links').getByRole('cell', { name: /\d [µm]s/ }).count()) === 6);
    const load = demo.spawn('redis-cli', ['-p', `${demo.node(1).port}`, '-r', '-1', '-i', '0.01', 'INCR', 'counter']);
    load.stdout.resume();
    await shows(card(page, 'Throughput'), /Commands [\d.]*[1-9]/);
    await shows(card(page, 'Write latency'), /p50 [\d.]+ [µm]?sp99 [\d.]+ [µm]?s/);
    await shoot(page, 'overview');
    await card(page, 'Throughput').getByRole('group').press('ArrowLeft');
    await card(page, 'Throughput').locator('time').waitFor();
    await go(page, 'Metrics');
    await shows(card(page, 'Read latency'), 'No activity in this period');
    await shoot(page, 'metrics');
    await Promise.all([page.waitForResponse(/history.*step=4032/), button(page, '7 d').click()]);
    load.kill();
  });

  it('shows keys and client names in the slow log as text', async () => {
    await demo.redis(1, 'CONFIG', 'SET', 'slowlog-log-slower-than', '0', 'slowlog-max-len', '8');
    demo.spawn('redis-cli', ['-p', `${demo.node(1).port}`]).stdin.end(`CLIENT SETNAME ${MARKUP}\nGET "<script>alert(2)</script>\\xff\\n"\n`);
    const page = await open(1);
    await go(page, 'Slow log');
    await shows(page.getByRole('row').filter({ hasText: MARKUP }), 'GET <script>alert(2)</script>\\xff\\n');
    assert.equal(await page.locator('table img, table script').count(), 0);
    await shoot(page, 'slow-log');
  });

  it("shows Kiwi's backlog grow and drain", async () => {
    const leader = await demo.leader(1);
    const [id] = others(leader);
    const page = await open(id);
    await go(page, 'Storage');
    process.kill(demo.node(id).kiwiPid, 'SIGSTOP');
    try {
      await demo.redis(leader, 'SET', 'greeting', 'hello');
      await shows(card(page, 'Kiwi'), /ConnectionDownBacklog[1-9]/);
      await shoot(page, 'storage');
    } finally {
      process.kill(demo.node(id).kiwiPid, 'SIGCONT');
    }
    await shows(card(page, 'Kiwi'), /ConnectionUpBacklog0 of/);
  });

  it('shows the last backup, and why backups fail', async () => {
    const destination = join(demo.dir, 'backups');
    mkdirSync(destination);
    await demo.startOther(8, ['--cluster-members', `8=${demo.raft(8)}`, '--backup-destination', destination, '--backup-interval', '2s']);
    const page = await open(8);
    await go(page, 'Storage');
    await shows(card(page, 'Backups'), /StateWorking.*backupsLast backup\d+ s ago.*at index \d+, [\d.]+ (Ki)?B/);
    await shoot(page, 'backups');
    renameSync(destination, `${destination}.away`);
    await demo.redis(8, 'SET', 'greeting', 'hello');
    await shows(card(page, 'Backups'), /StateFailing.+Destination/);
    await shows(page.getByRole('alert'), 'Scheduled backups are failing');
    await shoot(page, 'backups-failing');
    process.kill(demo.node(8).pid);
  });

  it('pages through a value of each type, and shows markup as text', async () => {
    await demo.redis(1, '-n', '2', 'EVAL', `
      local m = ARGV[1]
      redis.call('SET', m .. 'string', string.rep('a', 16384) .. m .. '\\255')
      redis.call('BF.ADD', m .. 'bloom', m)
      redis.call('JSON.SET', m .. 'object', '$', '{}')
      redis.call('JSON.SET', m .. 'array', '$', '[]')
      for i = 1001, 1150 do
        local v = m .. string.rep('-', 40) .. i
        redis.call('RPUSH', m .. 'list', v)
        redis.call('HSET', m .. 'hash', i, v)
        redis.call('SADD', m .. 'set', v)
        redis.call('ZADD', m .. 'zset', i, v)
        redis.call('XADD', m .. 'stream', i, 'field', v)
        redis.call('VADD', m .. 'vectors', 'VALUES', 2, 1, i, v)
        redis.call('JSON.MERGE', m .. 'object', '$', cjson.encode({['"\\n' .. i] = v}))
        redis.call('JSON.ARRAPPEND', m .. 'array', '$', cjson.encode(v))
      end`, '0', MARKUP);
    const page = await open(2);
    await go(page, 'Keys');
    await enter(page, 'Database', '2');
    const [value, next] = [card(page, 'Value'), card(page, 'Value').getByRole('button', { name: 'Next' })];
    const elements = async () => {
      await value.locator('[aria-busy]').waitFor({ state: 'detached' });
      return value.locator('tbody code').filter({ hasText: MARKUP }).allTextContents();
    };
    for (const type of ['list', 'hash', 'set', 'stream', 'vectors', 'object', 'array', 'zset']) {
      await button(page, MARKUP + type).click();
      const first = await elements();
      assert.equal(first.length, 100, type);
      await next.click();
      const all = [...first, ...await elements()];
      assert.deepEqual([all.length, new Set(all).size, await next.count()], [150, 150, 0], type);
      await value.getByRole('button', { name: 'Previous' }).click();
      assert.deepEqual(await elements(), first, type);
    }
    await shoot(page, 'keys');
    await button(page, `${MARKUP}string`).click();
    await next.click();
    await shows(value, `${MARKUP}\\xff`);
    await button(page, `${MARKUP}bloom`).click();
    await shows(value, /Number of items inserted1/);
  });

  it('finds a binary key among many, ranks it, and deletes it after confirmation', async () => {
    const [name, db] = [String.raw`\xff\x00"\\ü`, ['-n', '3', '--quoted-input']];
    const quoted = `"${name.replace('"', '\\"')}"`;
    await demo.redis(1, '-n', '3', 'EVAL', "for i = 1, 2500 do redis.call('SET', 'key:' .. i, i) end", '0');
    await demo.redis(1, ...db, 'SET', quoted, 'large'.repeat(100), 'EX', '7000');
    const page = await open(1);
    await go(page, 'Keys');
    await enter(page, 'Database', '3');
    assert.equal(await card(page, 'Browse').locator('tbody tr').count(), 50);
    /** @param {string} title */
    const scan = (title) => card(page, title).getByRole('button', { name: 'Scan' }).click();
    await scan('Hottest keys');
    await shows(card(page, 'Hottest keys'), 'allkeys-lfu');
    await demo.redis(1, 'CONFIG', 'SET', 'maxmemory-policy', 'volatile-lfu');
    await waitFor('counted accesses', async () => await demo.redis(1, ...db, 'GET', 'key:7') && await demo.redis(1, ...db, 'OBJECT', 'FREQ', 'key:7') !== '5');
    for (const [title, first] of [['Largest keys', name], ['Hottest keys', 'key:7']]) {
      await scan(title);
      await shows(card(page, title), '2,501 keys measured. The scan is complete');
      assert.equal(await card(page, title).locator('tbody th').first().textContent(), first);
    }
    await demo.redis(1, 'CONFIG', 'SET', 'maxmemory-policy', 'noeviction');

    await enter(page, 'Pattern', name);
    const found = card(page, 'Browse').getByRole('button', { name });
    await shows(card(page, 'Browse'), /string.*1 h 5\d min/);
    await found.click();
    await shows(card(page, 'Value'), 'largelarge');
    await button(page, 'Delete').click();
    assert.equal(await demo.redis(1, ...db, 'EXISTS', quoted), '1');
    await confirm(page, 'Delete key');
    await shows(card(page, 'Value'), 'No such key');
    assert.equal(await demo.redis(1, ...db, 'EXISTS', quoted), '0');
  });

  it('opens a key by its name, formats and copies JSON, and edits a value of each type', async () => {
    /** @param {string[]} command */
    const redis = (...command) => demo.redis(1, '-n', '5', ...command);
    const page = await open(1, { permissions: ['clipboard-read', 'clipboard-write'] });
    await go(page, 'Keys');
    await enter(page, 'Database', '5');
    page.on('request', (request) => request.postData()?.includes('"SCAN') && faults.push('a scan'));
    const document = '{"a":[9007199254740993]}';
    for (const [create, get] of [
      ['HSET h f 1', 'HGET h f'], ['RPUSH l 1', 'LINDEX l 0'], ['ZADD z 1 m', 'ZSCORE z m'],
      [`JSON.SET j $ ${document}`, 'JSON.GET j .a'], [`SET s ${document} EX 900`, 'GET s'],
    ]) {
      await redis(...create.split(' '));
      await enter(page, 'Pattern', create.split(' ')[1]);
      if (create.includes(document)) {
        assert.match(await card(page, 'Value').innerText(), /\[\n +9007199254740993\n/);
        await page.evaluate(() => navigator.clipboard.writeText(''));
        await button(page, 'Copy JSON').click();
        await waitFor('the copy', async () => await page.evaluate(() => navigator.clipboard.readText()) === '{\n  "a": [\n    9007199254740993\n  ]\n}');
        await shoot(page, `json-${create[0]}`);
      }
      await button(page, 'Edit').click();
      await page.getByLabel('New value').fill('2');
      await confirm(page, 'Save');
      await page.getByRole('dialog').waitFor({ state: 'hidden' });
      assert.equal(await redis(...get.split(' ')), '2');
    }
    assert.notEqual(await redis('TTL', 's'), '-1');
    await demo.redis(1, 'CONFIG', 'SET', 'raft.compare_interval', '1s');
    await go(page, 'Overview');
    await shows(card(page, 'Summary'), /Compared equal\d+ s agoNodes 1, 2 and 3$/);
    await shows(row(page, 2), /\d keys/);
    await demo.redis(1, 'CONFIG', 'SET', 'raft.compare_interval', '24h');
  });

  it('runs commands, and writes only after confirmation', async () => {
    const page = await open(3);
    await go(page, 'Prompt');
    const last = page.getByRole('article').first();
    await enter(page, 'Command', 'select 4');
    await enter(page, 'Command', `RPUSH list ${MARKUP} "a\\xff"`);
    await confirm(page, 'Run command');
    await shows(last, '(integer) 2');
    await enter(page, 'Command', 'flushall');
    // The focus is on Cancel.
    await page.keyboard.press('Enter');
    await shows(last, 'Not run');
    await enter(page, 'Command', 'LRANGE list 0 -1');
    assert.equal(await last.locator('pre').textContent(), `1) "${MARKUP}"\n2) "a\\xff"`);
    assert.equal(await demo.redis(1, '-n', '4', 'LLEN', 'list'), '2');
    await enter(page, 'Command', 'SUBSCRIBE channel');
    await shows(last, 'use redis-cli');
    await page.keyboard.press('ArrowUp');
    assert.equal(await page.getByLabel('Command', { exact: true }).inputValue(), 'SUBSCRIBE channel');
    await shoot(page, 'prompt');
  });

  it('disconnects a client, and shows the effective configuration', async () => {
    await demo.redis(1, 'ACL', 'SETUSER', `${MARKUP}2`, 'on', '>password', '+@all', '&*');
    const client = demo.spawn('redis-cli', ['-p', `${demo.node(1).port}`, '--user', `${MARKUP}2`, '--pass', 'password', 'SUBSCRIBE', 'channel']);
    await once(client.stdout, 'data');
    const page = await open(1);
    await go(page, 'Clients');
    await enter(page, 'Filter', MARKUP);
    await shows(card(page, 'Connections'), `${MARKUP}2subscribe`);
    await shoot(page, 'clients');
    await button(page, 'Disconnect').click();
    await Promise.all([once(client, 'exit'), confirm(page, 'Disconnect')]);

    await demo.redis(1, 'CONFIG', 'SET', 'slowlog-max-len', '321');
    await go(page, 'Config');
    await shows(card(page, 'Options'), 'log.slow_commandsslowlog-max-len321');
    assert.ok(!(await page.content()).includes(readFileSync(join(demo.dir, 'secret'), 'utf8').trim()));
    await enter(page, 'Filter', 'slow_commands');
    assert.equal(await page.locator('tbody tr').count(), 1);
  });

  it('explains growing and shrinking when cluster.size declares the members', async () => {
    const flags = ['--cluster-size', '2', '--cluster-join', `${demo.raft(9)},${demo.raft(10)}`];
    await Promise.all([9, 10].map((id) => demo.startOther(id, flags)));
    const page = await open(9);
    await button(page, 'Add node').click();
    await shows(page.getByRole('dialog'), 'raise cluster.size to 3');
    assert.equal(await page.getByLabel('Node id').count(), 0);
    await confirm(page, 'Done');
    await page.getByRole('button', { name: 'Remove: node' }).first().click();
    await shows(page.getByRole('dialog'), /lower cluster.size \(2\).*comes back as a new member/);
    for (const id of [9, 10]) process.kill(demo.node(id).pid, 'SIGKILL');
  });

  it('says when writes are refused', async () => {
    const page = await open(1);
    await demo.redis(1, 'SET', 'greeting', 'hello');
    await demo.redis(1, 'CONFIG', 'SET', 'maxmemory', '1');
    await verdict(page, 'Out of memory');
    await shows(card(page, 'Summary'), 'docs/eviction.md');
    await demo.redis(1, 'CONFIG', 'SET', 'maxmemory', '0');
    await verdict(page, 'Healthy');
  });

  it('shows an alarm, and keeps it in the timeline', async () => {
    const [page, snapshots] = [await open(1), join(demo.dir, 'node2', 'data', 'snapshots')];
    renameSync(snapshots, `${snapshots}.away`);
    writeFileSync(snapshots, 'in the way');
    await demo.redis(2, 'SET', 'greeting', 'again');
    await demo.redis(2, 'BGSAVE');
    await shows(row(page, 2), 'snapshot-failed');
    await verdict(page, 'Degraded');
    await shoot(page, 'alarm');
    rmSync(snapshots);
    renameSync(`${snapshots}.away`, snapshots);
    await go(page, 'Timeline');
    await button(page, 'Alarms').click();
    await shows(card(page, 'Events'), /Node 2 cleared the alarm snapshot-failed.*Node 2 raised the alarm snapshot-failed/);
    assert.doesNotMatch(await card(page, 'Events').innerText(), /is the leader/);
  });

  it('transfers leadership by keyboard, and only after confirmation', async () => {
    const page = await open(1);
    await verdict(page, 'Healthy');
    /** @type {string[]} */
    const changes = [];
    page.on('request', (request) => request.method() === 'GET' || changes.push(`${request.method()} ${request.postData()}`));
    const [id] = others(await demo.leader(1));
    await button(page, `Make leader: node ${id}`).focus();
    await page.keyboard.press('Enter');
    await shows(page.getByRole('dialog'), `Make node ${id} the leader?`);
    await page.keyboard.press('Escape');
    // The focus returns to the button, and survives updates of the page.
    for (let polls = 0; polls < 2; polls++) await page.waitForResponse(/state/);
    assert.deepEqual(changes, []);
    for (const key of ['Enter', 'Tab', 'Enter']) await page.keyboard.press(key);
    await shows(page.getByRole('status'), `Node ${id} is now the leader.`);
    await shows(card(page, 'Recent events'), `Node ${id} is the leader`);
    assert.deepEqual(changes, [`PUT {"id":${id}}`]);
  });

  it('follows a leader kill, a lost quorum and the recovery', async () => {
    const leader = await demo.leader(1);
    const [survivor, third] = others(leader);
    const [page, orphan] = [await open(survivor, { colorScheme: 'dark' }), await open(leader)];
    await Promise.all([verdict(page, 'Healthy'), verdict(orphan, 'Healthy')]);

    process.kill(demo.node(leader).pid, 'SIGKILL');
    await shows(row(page, leader), 'Dead');
    await shows(card(page, 'Summary'), new RegExp(`Degraded.*LeaderNode [${survivor}${third}].*2 of 3Tolerates no failure`));
    await shows(card(page, 'Links'), 'Downrefused');
    await shows(orphan.getByRole('alert'), 'Out of date');
    await verdict(orphan, 'Unknown');
    assert.equal(await card(orphan, 'Members').getByRole('button', { disabled: false }).count(), 0);
    await shoot(page, 'leader-killed');
    await shoot(orphan, 'stale');

    process.kill(demo.node(third).pid, 'SIGKILL');
    await verdict(page, 'No quorum');
    assert.equal(await card(page, 'Members').getByRole('button', { disabled: false }).count(), 0);
    await shoot(page, 'no-quorum');
    await go(page, 'Timeline');
    await shows(page.getByRole('alert'), 'No quorum');
    await shows(card(page, 'Events'), new RegExp(`lost its quorum.*Node ${leader} is dead`));

    demo.restart(leader);
    demo.restart(third);
    await verdict(orphan, 'Healthy');
    await shows(card(page, 'Events'), 'regained its quorum');
    await shoot(page, 'timeline');
    await go(orphan, 'Timeline');
    await shows(card(orphan, 'Events'), /This node started.*is the leader.*This node started/);
  });

  it('adds, demotes, promotes and removes a member', async () => {
    await demo.startOther(4, []);
    const page = await open(1);
    await button(page, 'Add node').click();
    await page.getByLabel('Raft address').fill('nowhere');
    await confirm(page, 'Add node');
    await shows(page.getByRole('dialog').getByRole('alert'), 'must be a host and a port');
    await shoot(page, 'add');
    await page.getByLabel('Raft address').fill(demo.raft(4));
    await page.getByLabel('Node id').fill('4');
    await confirm(page, 'Add node');
    await confirm(page, 'Done');
    await shows(row(page, 4), 'Learner');
    await demo.redis(4, 'RAFT.CLUSTER', 'JOIN', demo.raft(1));
    await shows(card(page, 'Summary'), /Healthy.*4 of 4/);

    await button(page, 'Demote: node 4').click();
    await confirm(page, 'Demote');
    await shows(row(page, 4), 'Learner');
    await button(page, 'Promote: node 4').click();
    await confirm(page, 'Promote');
    await shows(card(page, 'Summary'), '4 of 4');

    await button(page, 'Remove: node 4').click();
    await shows(page.getByRole('dialog'), 'With 3 voters left');
    await page.getByLabel('Type 4 to confirm').fill('3');
    await confirm(page, 'Remove node');
    assert.equal(await page.locator('dialog input:invalid').count(), 1);
    await page.getByLabel('Type 4 to confirm').fill('4');
    await shoot(page, 'remove');
    await confirm(page, 'Remove node');
    await row(page, 4).waitFor({ state: 'detached' });
    assert.equal((await demo.get(1, '/cluster/status')).members, 3);
  });

  it('fits a narrow window, and remembers the theme', async () => {
    await demo.redis(1, 'CONFIG', 'SET', 'slowlog-log-slower-than', '0');
    await demo.redis(1, 'GET', 'long'.repeat(40));
    const page = await open(1, { viewport: { width: 360, height: 740 } });
    for (const name of PAGES) {
      await go(page, name);
      await page.getByText(/^Loading/).or(page.locator('[aria-busy]')).first().waitFor({ state: 'detached' });
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, name);
      await shoot(page, `narrow-${name.toLowerCase().replace(' ', '-')}`);
    }
    await button(page, 'Theme: auto').click();
    await button(page, 'Theme: light').click();
    await page.reload();
    await button(page, 'Theme: dark').waitFor();
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
  });

  it('says so when a node is standalone, starting, or keeps no history', async () => {
    await demo.startOther(5, ['--cluster-enabled', 'false', '--metrics-history-retention', '0s']);
    const page = await open(5);
    await verdict(page, 'Standalone');
    await shows(card(page, 'Throughput'), 'The history is off');
    assert.equal(await card(page, 'Members').getByRole('button').count(), 0);
    await shoot(page, 'standalone');
    await go(page, 'Storage');
    await shows(card(page, 'Backups'), 'No scheduled backups');

    await demo.startOther(6, ['--cluster-members', `6=${demo.raft(6)},7=${demo.raft(7)}`]);
    await shows((await open(6)).getByRole('alert'), 'This node is starting');
  });

  it('gives a page of another origin neither data nor changes', async () => {
    const server = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end('<p>Another site</p>'));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    try {
      const [page, { url }] = [await browser.newPage(), demo.node(1)];
      await page.goto(`http://127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`);
      assert.equal(await page.evaluate((url) => fetch(`${url}/state?slow_log`).then(() => 'read', () => 'blocked'), url), 'blocked');
      const [response] = await Promise.all([
        page.waitForResponse(/voters/),
        page.evaluate((url) => void fetch(new URL('/cluster/voters', url), { method: 'POST', mode: 'no-cors', body: '{"id":1}' }).catch(() => {}), url),
      ]);
      assert.equal(response.status(), 403);
      await Promise.all([
        page.waitForEvent('console', (message) => message.text().includes('frame-ancestors')),
        page.evaluate((src) => document.body.append(Object.assign(document.createElement('iframe'), { src })), url),
      ]);
    } finally {
      server.close();
    }
  });

  it('asks for a password, and shows each user only what the ACL allows', async () => {
    const page = await open(1);
    await verdict(page, 'Healthy');
    await demo.redis(1, 'ACL', 'SETUSER', MARKUP, 'on', '>pässword', '+@read', '+info', '~*');
    await demo.redis(1, 'ACL', 'SETUSER', 'blind', 'on', '>password', '+get', '~*');
    await demo.redis(1, 'ACL', 'SETUSER', 'default', 'resetpass', '>secret');
    await signIn(page, '', 'wrong');
    await shows(page.getByRole('alert'), 'Wrong user name or password');
    assert.equal(await page.locator('#app').innerText(), '');
    await shoot(page, 'sign-in');

    await signIn(page, MARKUP, 'pässword');
    await shows(card(page, 'Members'), 'Read-only');
    await shows(page.getByRole('banner'), MARKUP);
    assert.equal(await card(page, 'Members').getByRole('button').count(), 0);
    await shoot(page, 'read-only');
    await go(page, 'Slow log');
    await shows(card(page, 'Slow commands'), /Not permitted.*slowlog\|get/);
    await go(page, 'Prompt');
    await enter(page, 'Command', 'FLUSHALL');
    await confirm(page, 'Run command');
    await shows(page.getByRole('log'), `NOPERM User ${MARKUP} has no permissions`);

    await button(page, 'Sign out').click();
    assert.doesNotMatch(await page.content(), /FLUSHALL/);
    await signIn(page, 'blind', 'password');
    await card(page, 'Commands').waitFor();
    assert.equal(await page.getByRole('article').count(), 0);
    await go(page, 'Keys');
    await shows(card(page, 'Browse'), /no permissions.*'scan'/);
    await go(page, 'Overview');
    await shows(page.getByRole('main'), /Not permitted.*'info'/);
    await demo.redis(1, '--no-auth-warning', '-a', 'secret', 'ACL', 'DELUSER', 'blind');
    await shows(page.getByRole('alert'), 'Sign in again');

    await signIn(page, 'default', 'secret');
    await button(page, 'Demote: node 3').click();
    await confirm(page, 'Demote');
    await shows(row(page, 3), 'Learner');
    assert.equal(await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie])), '[{},{},""]');
  });
});

describe('the console of a cluster in two sites', () => {
  const demo = new Demo({ isEmbedded: true, sites: 2 });
  const open = setUp(demo);

  it("shows the other node's slow commands, and the standby's lag", async () => {
    await demo.redis(2, 'EVAL', 'for i = 1, 3e7 do end', '0');
    const page = await open(1);
    await go(page, 'Slow log');
    await shows(page.getByRole('row').filter({ hasText: 'EVAL for i = 1, 3e7 do end 0' }), /s2127\.0\.0\.1:/);
    await go(page, 'Overview');
    await shows(card(page, 'Sites'), /aActiveNode 1bStandby0\.0 sNode 2/);
    process.kill(demo.node(2).pid, 'SIGKILL');
    await shows(card(page, 'Sites'), /bStandby[2-9]\.\d s/);
    await shoot(page, 'sites');
  });
});
