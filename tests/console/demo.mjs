// Runs `raft-proxy demo`, by default on three stand-ins for Kiwi. `BIN_DIR` holds both programs.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';

export const PATIENCE_MS = 60_000;

/** @param {string} name */
export const program = (name) => join(process.env.BIN_DIR ?? assert.fail('BIN_DIR is not set'), name);

/**
 * @template T
 * @param {string} what
 * @param {() => Promise<T>} look
 * @returns {Promise<NonNullable<T>>} The first result that is not falsy.
 */
export async function waitFor(what, look) {
  for (const deadline = Date.now() + PATIENCE_MS; Date.now() < deadline; await sleep(100)) {
    const found = await look();
    if (found) return found;
  }
  return assert.fail(`timed out waiting for: ${what}`);
}

/** @param {number} port */
function isFree(port) {
  return new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** A client port for ten nodes, whose Kiwi and Raft ports are free too. */
async function freePort() {
  for (let port = 7100; ; port += 10) {
    const needed = [0, 1000, 10_000].flatMap((offset) => [...Array(10).keys()].map((node) => port + offset + node));
    if ((await Promise.all(needed.map(isFree))).every(Boolean)) return port;
  }
}

/** @type {(command: string, ...args: string[]) => Promise<string>} */
export const run = async (command, ...args) => (await promisify(execFile)(command, args)).stdout.trim();

export class Demo {
  dir = mkdtempSync(join(tmpdir(), 'raft-proxy-console-'));
  /** @type {Map<number, {port: number, pid: number, kiwiPid: number, url: string}>} */
  #nodes = new Map();
  /** @type {import('node:child_process').ChildProcess[]} */
  #children = [];
  #environment = { ...process.env };
  #port = 0;

  /**
   * @param {object} options
   * @param {boolean} [options.isEmbedded] One node with the embedded engine.
   * @param {boolean} [options.hasTls] The consoles also serve TLS, where a certificate signs in the user `admin`.
   * @param {number} [options.keys] Keys that the first Kiwi has beforehand.
   * @param {number} [options.sites] The number of sites, each with that many nodes.
   */
  constructor(options = {}) {
    this.options = options;
  }

  /** @param {string} name */
  pem(name) {
    return join(this.dir, 'certificates', `${name}.pem`);
  }

  /**
   * @param {string} command
   * @param {string[]} args
   */
  spawn(command, args) {
    const child = spawn(command, args, { env: this.#environment, stdio: ['pipe', 'pipe', 'pipe'] });
    child.stderr.resume();
    this.#children.push(child);
    return child;
  }

  async start() {
    this.#port = await freePort();
    if (this.options.keys) await this.#fillKiwi(this.options.keys);
    if (this.options.hasTls) await this.#enableTls();
    await this.launch();
    if (this.options.hasTls) await this.redis(1, 'ACL', 'SETUSER', 'admin', 'on', '+@all', '~*');
  }

  /** @param {number} count */
  async #fillKiwi(count) {
    const [dir, port] = [join(this.dir, 'node1', 'kiwi', 'data'), `${this.#port + 1000}`];
    mkdirSync(dir, { recursive: true });
    this.spawn(program('kiwi-stand-in'), ['--port', port, '--data-dir', dir]);
    await waitFor('the Kiwi', () => run('redis-cli', '-p', port, 'PING').catch(() => null));
    await run('redis-cli', '-e', '-p', port, 'MSET', ...Array.from({ length: count }, (_, index) => [`key:${index}`, 'value']).flat());
    await this.halt();
  }

  async #enableTls() {
    await run(program('raft-proxy'), 'cert', join(this.dir, 'certificates'), '--node', '127.0.0.1', '--client', 'admin');
    const options = {
      MODE: 'allow', CLIENT_AUTH: 'required', AUTH_CLIENTS_USER: 'CN',
      CERT_FILE: this.pem('node-127.0.0.1'), KEY_FILE: this.pem('node-127.0.0.1-key'), CA_FILE: this.pem('ca'),
    };
    for (const [name, value] of Object.entries(options)) this.#environment[`RAFT_PROXY_TLS_HTTP_${name}`] = value;
  }

  /** Runs the demo, and waits until it has a leader. */
  async launch() {
    const [size, sites] = [this.options.isEmbedded ? 1 : 3, this.options.sites ?? 1];
    const count = size * sites;
    const backend = this.options.isEmbedded ? [] : ['--backend', 'kiwi', '--kiwi-bin', program('kiwi-stand-in')];
    const args = ['--port', `${this.#port}`, '--dir', this.dir, '--nodes', `${size}`, '--sites', `${sites}`, ...backend];
    const { stdout, stderr } = this.spawn(program('raft-proxy'), ['demo', ...args]);
    let said = '';
    stderr.on('data', (text) => (said += text));
    for await (const line of createInterface(stdout)) {
      said += `${line}\n`;
      if (line.includes('Ctrl-C')) break;
    }
    stdout.resume();
    const urls = said.match(/http:\S+/g) ?? [];
    for (const [, id, port, pid, kiwiPid] of said.matchAll(/node (\d) +\S+:(\d+) +[\w ]+? +pid (\d+)(?:.* pid (\d+))?/g)) {
      this.#nodes.set(+id, { port: +port, pid: +pid, kiwiPid: +kiwiPid, url: urls[+id - 1] });
    }
    assert.ok(this.#nodes.size === count && urls.length === count, `the demo said: ${said}`);
    for (const url of urls) await waitFor(url, () => fetch(new URL('/readyz', url)).then(({ ok }) => ok, () => false));
  }

  /** @param {number} id */
  node(id) {
    return this.#nodes.get(id) ?? assert.fail(`there is no node ${id}`);
  }

  /**
   * Kills a node, and waits until it is gone.
   * @param {number} id
   */
  async kill(id) {
    process.kill(this.node(id).pid, 'SIGKILL');
    await waitFor('the exit', () => Promise.resolve().then(() => !process.kill(this.node(id).pid, 0)).catch(() => true));
  }

  /** @param {number} id */
  restart(id) {
    const config = join(this.dir, `node${id}`, 'cluster.conf');
    this.node(id).pid = this.spawn(program('raft-proxy'), ['serve', '--until-stdin-closes', '--config', config]).pid ?? assert.fail();
  }

  /** @param {number} id */
  raft(id) {
    return `127.0.0.1:${this.node(1).port + 10_000 + id - 1}`;
  }

  /**
   * Starts a node that is not in the demo's cluster, and waits until it listens.
   * @param {number} id From 4 to 10.
   * @param {string[]} flags
   */
  async startOther(id, flags) {
    const port = this.node(1).port + id - 1;
    const http = `127.0.0.1:${port + 1000}`;
    this.#environment = { ...this.#environment, RAFT_PROXY_CLUSTER_SECRET: readFileSync(join(this.dir, 'secret'), 'utf8') };
    const { pid = NaN } = this.spawn(program('raft-proxy'), [
      'serve', '--until-stdin-closes', ...flags.includes('--cluster-size') ? [] : ['--node-id', `${id}`],
      '--node-data-dir', join(this.dir, `other${id}`),
      '--listen-resp', `127.0.0.1:${port}`, '--listen-raft', this.raft(id), '--listen-http', http, ...flags,
    ]);
    this.#nodes.set(id, { port, pid, kiwiPid: NaN, url: `http://${http}/ui` });
    await waitFor(`node ${id}`, () => this.redis(id, 'INFO', 'server').catch(() => null));
  }

  /**
   * Runs redis-cli, which fails on an error reply.
   * @param {number} id
   * @param {...string} args
   */
  async redis(id, ...args) {
    return run('redis-cli', '-e', '-p', `${this.node(id).port}`, ...args);
  }

  /**
   * @param {number} id
   * @param {string} path
   */
  async get(id, path) {
    return (await fetch(new URL(path, this.node(id).url))).json();
  }

  /**
   * @param {number} id The node that is asked.
   * @returns {Promise<number>}
   */
  leader(id) {
    return waitFor('a leader', async () => (await this.get(id, '/cluster/status')).leader);
  }

  /** Stops all processes, and keeps their data. */
  async halt() {
    for (const child of this.#children.splice(0).reverse()) {
      if (child.exitCode === null && child.signalCode === null && child.kill()) await once(child, 'exit');
    }
  }

  async stop() {
    await this.halt();
    rmSync(this.dir, { recursive: true });
  }
}
