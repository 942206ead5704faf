// What the console claims about a cluster that is adopted, has faults, and replaces a member.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, it } from 'node:test';

import { button, card, confirm, enter, go, others, row, setUp, shoot, shows, verdict } from './browser.mjs';
import { Demo, program, run, waitFor } from './demo.mjs';

describe('a cluster on Kiwi, with TLS and a client certificate', () => {
  const demo = new Demo({ hasTls: true, keys: 550 });
  const open = setUp(demo);
  /** @type {(id: number, ...args: string[]) => Promise<string>} */
  const cli = (id, ...args) => run(program('raft-proxy'), ...args, '--addr', `127.0.0.1:${demo.node(id).port}`);
  /** @type {(id: number, kind: string) => Promise<ClusterEvent[]>} */
  const events = async (id, kind) =>
    (await demo.get(id, '/cluster/events')).events.filter((/** @type {ClusterEvent} */ { event }) => event.startsWith(kind));
  /** @type {(id: number, name: string, expected: string[]) => Promise<unknown>} */
  const hasRecorded = (id, name, expected) => waitFor(`${name}: ${expected}`, async () =>
    String((await events(id, 'condition')).filter((event) => event.name === name).map(({ event }) => event.replace('condition_', ''))) === String(expected));

  it('makes no claim about the data before it is adopted', async () => {
    await demo.redis(1, 'CONFIG', 'SET', 'raft.compare_interval', '1s');
    await waitFor('a comparison', async () => /^raft_proxy_last_comparison_time_seconds [1-9]/m.test(await (await fetch(new URL('/metrics', demo.node(1).url))).text()));
    await hasRecorded(1, 'not-replicated', ['raised']);
    const page = await open(1);
    await verdict(page, 'Not replicated');
    for (const text of [await page.getByRole('main').innerText(), await cli(1, 'status')]) assert.doesNotMatch(text, /\d keys?|tolerates|equal|on disk/i);
    await shoot(page, 'not-adopted');
    await go(page, 'Storage');
    await shows(card(page, 'Kiwi'), 'ConnectionNot adopted yet');

    await cli(1, 'ctl', 'adopt', '--max-pause', '30s');
    await go(page, 'Overview');
    await shows(card(page, 'Summary'), /Healthy.*Tolerates 1 failureData550 keys/);
    await shows(card(page, 'Recent events'), 'Ended: Not replicated');
    await demo.redis(1, 'CONFIG', 'SET', 'raft.compare_interval', '24h');
  });

  it('shows the size of the whole data directory, and of its parts', async () => {
    await demo.redis(1, 'SAVE');
    const page = await open(1);
    await go(page, 'Storage');
    for (const [label, path] of [['Size on disk', ''], ['Index', 'index'], ['Log', 'log']]) {
      await waitFor(label, async () => {
        const [size, unit] = (await card(page, 'Storage').locator(`dt:text-is("${label}") + dd`).innerText()).split(/\s/);
        const expected = parseInt(await run('du', '-sk', join(demo.dir, 'node1', 'data', path)).catch(() => ''));
        return Math.abs(Number(size.replace(',', '')) * (unit === 'MiB' ? 1024 : 1) / expected - 1) < 0.01;
      });
    }
    await shows(card(page, 'Storage'), /Snapshots[\d.]+ [KM]iB/);
    await shoot(page, 'disk');
  });

  it('records refused writes once, and no election when a follower restarts', async () => {
    const [id] = others(await demo.leader(1));
    await demo.redis(id, 'CONFIG', 'SET', 'maxmemory', '1');
    await hasRecorded(id, 'out-of-memory', ['raised']);
    await demo.redis(id, 'CONFIG', 'SET', 'maxmemory', '0');
    await cli(id, 'ctl', 'read-only', 'on');
    await hasRecorded(id, 'read-only', ['raised']);
    await waitFor('the stored event', () => run('grep', 'read-only', join(demo.dir, `node${id}`, 'data', 'metrics', 'events.jsonl')).catch(() => null));
    await demo.kill(id);
    demo.restart(id);
    await waitFor('the restart', () => demo.redis(id, 'GET', 'key:1').catch(() => null));
    await cli(id, 'ctl', 'read-only', 'off');
    for (const name of ['out-of-memory', 'read-only']) await hasRecorded(id, name, ['raised', 'cleared']);
    const elections = (await events(id, 'leader')).map(({ event, term }) => `${event} ${term}`);
    assert.ok(elections.every((election, index) => election !== elections[index + 1]), String(elections));
  });

  it('disconnects nobody after a restart, and names the members of a comparison', async () => {
    const [leader, name] = [await demo.leader(1), 'listed'];
    const [id, third] = others(leader);
    const connect = () => demo.spawn('redis-cli', ['-p', `${demo.node(id).port}`]).stdin.write(`CLIENT SETNAME ${name}\n`);
    const ids = async () => [...(await demo.redis(id, 'CLIENT', 'LIST')).matchAll(/^id=(\d+) .* name=listed /gm)].map(([, id]) => Number(id));
    connect();
    await waitFor('the client', async () => (await ids()).length > 0);
    const [page, overview] = [await open(id), await open(leader)];
    await go(page, 'Clients');
    await enter(page, 'Filter', name);
    await button(page, 'Disconnect').click();

    await demo.kill(id);
    await demo.redis(leader, 'CONFIG', 'SET', 'raft.compare_interval', '1s');
    const [first, second] = [leader, third].sort();
    await shows(card(overview, 'Summary'), `Nodes ${first} and ${second}, without node ${id}`);
    assert.match(await cli(leader, 'status'), new RegExp(`Nodes \\[${first}, ${second}\\] last compared equal at .*, without nodes \\[${id}\\]`));
    await shoot(overview, 'compared');
    await demo.redis(leader, 'CONFIG', 'SET', 'raft.compare_interval', '24h');

    demo.restart(id);
    await waitFor('the restart', () => demo.redis(id, 'GET', 'key:1').catch(() => null));
    connect();
    const heir = await waitFor('another client', async () => (await ids())[0]);
    // The request names the id that the new client has.
    await page.route('**/ui/commands', (route) => route.continue({ postData: route.request().postData()?.replace(/KILL ID \d+/, `KILL ID ${heir}`) }));
    await confirm(page, 'Disconnect');
    await shows(page.getByRole('status'), 'already gone');
    assert.deepEqual(await ids(), [heir]);
  });

  it('refuses to make a node the leader whose Kiwi is down, and shows that fault once', async () => {
    const leader = await demo.leader(1);
    const [[id], page] = [others(leader), await open(leader)];
    await button(page, `Make leader: node ${id}`).click();
    process.kill(demo.node(id).kiwiPid, 'SIGSTOP');
    try {
      await demo.redis(leader, 'SET', 'greeting', 'hello');
      await shows(row(page, id), 'storage-down');
      await confirm(page, 'Transfer leadership');
      await shows(page.getByRole('dialog').getByRole('alert'), 'cannot use its storage');
      await confirm(page, 'Close');
      await assert.rejects(demo.redis(leader, 'RAFT.TRANSFER_LEADER', `${id}`), /cannot use its storage/);
      assert.ok(await button(page, `Make leader: node ${id}`).isDisabled());
      await waitFor('one mention', async () => (await card(page, 'Summary').innerText()).match(/Kiwi at/g)?.length === 1);
      await shoot(page, 'kiwi-down');
      await card(page, 'Summary').getByRole('link').first().click();
      await shows(card(page, 'Events'), `Node ${id} raised the alarm storage-down`);
    } finally {
      process.kill(demo.node(id).kiwiPid, 'SIGCONT');
    }
  });

  it('disables an open dialog while there is no majority', async () => {
    const page = await open(1);
    await button(page, 'Demote: node 2').click();
    const [dialog, pids] = [page.getByRole('dialog'), others(1).map((id) => demo.node(id).pid)];
    pids.forEach((pid) => process.kill(pid, 'SIGSTOP'));
    try {
      await shows(dialog, 'No quorum');
      assert.ok(await dialog.getByRole('button', { name: 'Demote' }).isDisabled());
    } finally {
      pids.forEach((pid) => process.kill(pid, 'SIGCONT'));
    }
    await dialog.getByRole('button', { name: 'Demote', disabled: false }).waitFor();
  });

  it('asks for the id of a replaced member, and shows the join command before the node joins', async () => {
    await demo.startOther(4, []);
    const page = await open(1);
    await button(page, 'Add node').click();
    await page.getByLabel('Raft address').fill(demo.raft(4));
    await page.getByLabel('Node id').fill('4');
    await page.getByLabel('Replaces').selectOption('3');
    await confirm(page, 'Add node');
    assert.equal(await page.locator('dialog input:invalid').count(), 1);
    await page.getByLabel('Type 3 to confirm').fill('3');
    await shoot(page, 'replace');
    await confirm(page, 'Add node');
    await shows(page.getByRole('dialog'), /Node 4 was added.*Node 3 is then removed/);
    await shows(card(page, 'Summary'), /without nodes? [^.]*4$/);
    const command = await page.getByRole('dialog').locator('code').innerText();
    await run(program('raft-proxy'), ...command.replace('NEW_NODE', `127.0.0.1:${demo.node(4).port}`).split(' ').slice(1));
    await row(page, 3).waitFor({ state: 'detached' });
    await waitFor('the event', async () => (await events(1, 'member_removed')).length > 0);
    assert.deepEqual((await events(1, 'member_removed')).map(({ member }) => member), [3]);
    await hasRecorded(3, 'removed', ['raised']);
  });
});
