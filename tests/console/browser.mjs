// Drives the console in Chromium.
//   CHROMIUM=PATH     the browser; `chromium` in PATH by default
//   SCREENSHOTS=DIR   saves a picture of each state

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { after, afterEach, before } from 'node:test';

import { PATIENCE_MS } from './demo.mjs';

/** @typedef {import('playwright-core').Page} Page */

// Unlike `import`, `require` searches NODE_PATH.
/** @type {typeof import('playwright-core')} */
const { chromium } = createRequire(import.meta.url)('playwright-core');

const FLAGS = ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'];

/** @type {import('playwright-core').Browser} */
export let browser;
/** Exceptions, dialogs, violations of the policy, and requests to other servers. @type {string[]} */
export const faults = [];

/**
 * Runs a cluster and a browser for the tests of the current suite.
 * @param {import('./demo.mjs').Demo} demo
 * @returns {(id: number, options?: import('playwright-core').BrowserContextOptions) => Promise<Page>} Opens a node's console.
 */
export function setUp(demo) {
  before(async () => {
    const found = (process.env.PATH ?? '').split(':').map((dir) => join(dir, 'chromium')).find(existsSync);
    browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? found ?? assert.fail('chromium is not in PATH'), args: FLAGS });
    await demo.start();
  });

  afterEach(async () => {
    await Promise.all(browser.contexts().map((context) => context.close()));
    assert.deepEqual(faults.splice(0), []);
  });

  after(async () => {
    await browser?.close();
    await demo.stop();
  });

  return async (id, options = {}) => {
    const url = demo.options.hasTls ? demo.node(id).url.replace('http:', 'https:') : demo.node(id).url;
    const [{ origin }, certPath, keyPath] = [new URL(url), demo.pem('admin'), demo.pem('admin-key')];
    const tls = demo.options.hasTls ? { ignoreHTTPSErrors: true, clientCertificates: [{ origin, certPath, keyPath }] } : {};
    const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ...tls, ...options });
    page.setDefaultTimeout(PATIENCE_MS);
    page.on('pageerror', (error) => faults.push(String(error.stack)));
    page.on('dialog', (dialog) => faults.push(`a dialog: ${dialog.message()}`));
    page.on('console', (message) => /Content Security Policy|Trusted/.test(message.text()) && faults.push(message.text()));
    page.on('request', (request) => request.url().startsWith(`${origin}/`) || faults.push(request.url()));
    await page.goto(url);
    if (demo.options.hasTls) await shows(page.getByRole('banner'), 'User admin');
    return page;
  };
}

/** @type {(page: Page, name: string) => Promise<unknown>} */
export const shoot = async (page, name) =>
  process.env.SCREENSHOTS && page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`), fullPage: true });
/** @type {(page: Page, name: string) => Promise<void>} */
export const go = async (page, name) => {
  await page.getByRole('navigation').getByRole('link', { name }).click();
  await page.getByRole('heading', { name, level: 1 }).waitFor();
};
/** @type {(page: Page, name: string) => import('playwright-core').Locator} */
export const card = (page, name) => page.getByRole('region', { name, exact: true });
/** @type {(page: Page, id: number) => import('playwright-core').Locator} */
export const row = (page, id) => card(page, 'Members').getByRole('row').filter({ hasText: `Node ${id}` });
/** @type {(page: Page, name: string) => import('playwright-core').Locator} */
export const button = (page, name) => page.getByRole('button', { name, exact: true });
/** @type {(page: Page, title: string) => Promise<void>} */
export const verdict = (page, title) => card(page, 'Summary').getByRole('heading', { name: title }).waitFor();
/** @type {(page: Page, name: string) => Promise<void>} */
export const confirm = (page, name) => page.getByRole('dialog').getByRole('button', { name }).click();
/** @type {(place: import('playwright-core').Locator, text: string | RegExp) => Promise<void>} */
export const shows = (place, text) => place.filter({ hasText: text }).first().waitFor();
/** @param {number} id */
export const others = (id) => [1, 2, 3].filter((other) => other !== id);

/** @type {(page: Page, user: string, password: string) => Promise<void>} */
export async function signIn(page, user, password) {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

/** @type {(page: Page, label: string, text: string) => Promise<void>} */
export async function enter(page, label, text) {
  await page.getByLabel(label, { exact: true }).fill(text);
  await page.keyboard.press('Enter');
  await page.locator('[aria-busy]').first().waitFor({ state: 'detached' });
}
