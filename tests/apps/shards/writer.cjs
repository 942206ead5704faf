// Writes through a cluster client with its default settings until standard input ends, and checks every reply.
//   writer.cjs (ioredis | node-redis | glide | bullmq) PORT
'use strict';

const assert = require('node:assert/strict');

const [library, port] = [process.argv[2], Number(process.argv[3])];
const host = '127.0.0.1';
const KEYS = 8;

/** Each returns a function that increments a counter and returns its new value. */
const LIBRARIES = {
  async ioredis() {
    const client = new (require('ioredis').Cluster)([{ host, port }]);
    client.on('error', assert.ifError);
    return async (key, round) => (round % 2 ? client.incr(key) : (await client.multi().incr(key).exec())[0][1]);
  },
  async 'node-redis'() {
    const client = require('redis').createCluster({ rootNodes: [{ url: `redis://${host}:${port}` }] });
    await client.on('error', assert.ifError).connect();
    return (key) => client.incr(key);
  },
  async glide() {
    // The default of 250 ms would time the machine. The benchmark measures the pause.
    const options = { addresses: [{ host, port }], requestTimeout: 10_000 };
    const client = await require('@valkey/valkey-glide').GlideClusterClient.createClient(options);
    return (key) => client.incr(key);
  },
  async bullmq() {
    const [{ Queue, Worker }, { Cluster }] = [require('bullmq'), require('ioredis')];
    const options = { connection: new Cluster([{ host, port }]), prefix: '{jobs}' };
    const [queue, counts] = [new Queue('jobs', options).on('error', assert.ifError), new Map()];
    let done = Promise.withResolvers();
    const count = async ({ name }) => counts.set(name, (counts.get(name) ?? 0) + 1).get(name);
    new Worker('jobs', count, options).on('error', assert.ifError).on('completed', (_, result) => done.resolve(result));
    return async (key) => {
      done = Promise.withResolvers();
      await queue.add(key, {}, { removeOnComplete: true });
      return done.promise;
    };
  },
};

async function main() {
  const increment = await LIBRARIES[library]();
  let isOpen = true;
  process.stdin.on('end', () => (isOpen = false)).resume();
  for (let round = 1; isOpen; round++) {
    for (let key = 0; key < KEYS; key++) assert.equal(await increment(`${library}:${key}`, round), round);
    console.log(round);
    await require('node:timers/promises').setTimeout(10);
  }
  process.exit(0);
}

main();
