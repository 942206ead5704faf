// A producer or a worker for the failover matrix: `jobs.cjs (bullmq | ioredis | node-redis) (producer | worker)`.
// tests/tests/failover/matrix/application.rs describes the environment and the output.

'use strict';

const { setTimeout: sleep } = require('node:timers/promises');

const { MODE, QUEUE, JOB_RATE, PASSWORD: password } = process.env;
const NODES = process.env.NODES.split(',').map((node) => node.split(':')).map(([host, port]) => ({ host, port: Number(port) }));
const TIMEOUTS = { socketTimeout: 5000, connectTimeout: 1000 };

const report = (event, text) => console.log(`${event} ${text}`.replaceAll('\n', ' '));
const reportError = (error) => report('error', error);

async function repeat(step, pause) {
  for (;;) {
    await step().then(() => sleep(pause), (error) => {
      reportError(error);
      return sleep(100);
    });
  }
}

function ioredis(extra) {
  const { Cluster, Redis } = require('ioredis');
  const options = { password, ...TIMEOUTS, ...extra };
  if (MODE === 'cluster') {
    // A failed ready check leaves connect() pending for ever, and with it a BullMQ worker.
    return new Cluster(NODES, { redisOptions: options, enableReadyCheck: false }).on('error', reportError);
  }
  const sentinel = { sentinels: NODES, name: 'mymaster', sentinelPassword: password, sentinelCommandTimeout: 1000, failoverDetector: true };
  return new Redis({ ...options, ...(MODE === 'sentinel' ? sentinel : NODES[0]) })
    .on('error', reportError)
    .on('end', () => process.exit(1));
}

function nodeRedis() {
  const { createClient, createCluster, createSentinel } = require('redis');
  // By default, node-redis does not reconnect after a socket timeout.
  const socket = { ...TIMEOUTS, reconnectStrategy: () => 200 };
  const options = { password, socket };
  if (MODE === 'cluster') {
    const rootNodes = NODES.map((node) => ({ socket: node }));
    return createCluster({ rootNodes, defaults: options, topologyRefreshOnReconnectionAttemptStrategy: 500 });
  }
  if (MODE === 'sentinel') {
    return createSentinel({ name: 'mymaster', sentinelRootNodes: NODES, nodeClientOptions: options, sentinelClientOptions: options });
  }
  return createClient({ password, socket: { ...socket, ...NODES[0] } });
}

const consume = (pop) => repeat(() => pop().then((job) => job && report('done', job)), 0);

const LIBRARIES = {
  ioredis() {
    const client = ioredis();
    return [(job) => client.lpush(QUEUE, job), () => consume(async () => (await client.brpop(QUEUE, 1))?.[1])];
  },
  async 'node-redis'() {
    const connect = () => nodeRedis().on('error', reportError).connect();
    let client = await connect();
    // Its cluster client stays with a node that accepts connections, whatever that node replies.
    const reconnect = async (error) => {
      if (MODE === 'cluster' && error.message.startsWith('LOADING')) {
        const old = client;
        client = await connect();
        old.destroy();
      }
      throw error;
    };
    // When the master changes, its Sentinel client destroys the connection and silently repeats the pending call.
    let pending = null;
    client.on('topology-change', ({ type }) => type === 'MASTER_CHANGE' && pending && report('resent', pending));
    const track = (kind, call) => {
      pending = kind;
      return call.catch(reconnect).finally(() => { pending = null; });
    };
    const pop = async () => (await track('pop', client.brPop(QUEUE, 1)))?.element;
    return [(job) => track('push', client.lPush(QUEUE, job)), () => consume(pop)];
  },
  bullmq() {
    const { Queue, Worker } = require('bullmq');
    const [name, connection] = [`{${QUEUE}}`, ioredis({ maxRetriesPerRequest: null })];
    const queue = new Queue(name, { connection }).on('error', reportError);
    // The block must be shorter than the socket timeout, and a stalled job must return before the run ends.
    const options = { connection, drainDelay: 1, lockDuration: 10000, stalledInterval: 2000 };
    const work = () => new Worker(name, async (job) => report('done', job.name), options).on('error', reportError);
    return [(job) => queue.add(job, {}, { removeOnComplete: true }), work];
  },
};

async function main(library, role) {
  const [enqueue, work] = await LIBRARIES[library]();
  if (role === 'worker') {
    return work();
  }
  return repeat(async () => {
    const job = String(Date.now());
    await enqueue(job);
    report('sent', job);
  }, 1000 / JOB_RATE);
}

main(...process.argv.slice(2));
