// Adds and completes BullMQ jobs. Arguments: the server's port and the number of jobs.

'use strict';

const { Queue, Worker } = require('bullmq');

const [port, jobs] = process.argv.slice(-2).map(Number);
const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
const CONCURRENCY = 50;

function fail(error) {
  console.error(error);
  process.exit(1);
}

const queue = new Queue('bench', { connection }).on('error', fail);
let added = 0;
let completed = 0;

async function produce() {
  while (added < jobs) {
    added += 1;
    await queue.add('job', { number: added }, { removeOnComplete: 1000 });
  }
}

new Worker('bench', async (job) => job.data.number, { connection, concurrency: CONCURRENCY })
  .on('error', fail)
  .on('failed', (_job, error) => fail(error))
  .on('completed', () => {
    completed += 1;
    if (completed === jobs) {
      process.exit(0);
    }
  });
Promise.all(Array.from({ length: CONCURRENCY }, produce)).catch(fail);
