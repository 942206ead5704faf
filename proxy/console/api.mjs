// Requests to the node that served the page. The password is held in memory only.

const READ_TIMEOUT_MS = 5000;
const CHANGE_TIMEOUT_MS = 120_000;

/** A failed request. Its status is 0 if there was no answer. */
export class RequestError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @type {string | null} */
let authorization = null;

/** @param {string | null} header The `Authorization` header of all later requests. */
export function authorize(header) {
  authorization = header;
}

/**
 * @param {string} user
 * @param {string} password
 */
export function basic(user, password) {
  return `Basic ${btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)))}`;
}

/**
 * The failure of a change whose outcome is unknown.
 * @param {string} reason
 */
export const uncertain = (reason) => new RequestError(504, `${reason}. The change may have been applied, so check before you retry`);

/**
 * @param {string} method
 * @param {string} path
 * @param {{body?: object, login?: string | null, timeoutMs?: number, isChange?: boolean}} options
 * @returns {Promise<any>} The JSON of a successful answer.
 */
export async function request(method, path, { body, login = authorization, timeoutMs, isChange = method !== 'GET' } = {}) {
  const headers = new Headers({ 'X-Requested-With': 'console' });
  if (login) headers.set('Authorization', login);
  if (body) headers.set('Content-Type', 'application/json');
  const signal = AbortSignal.timeout(timeoutMs ?? (method === 'GET' ? READ_TIMEOUT_MS : CHANGE_TIMEOUT_MS));
  let response, json;
  try {
    response = await fetch(path, { method, headers, signal, body: JSON.stringify(body), redirect: 'error' });
    json = await response.json();
  } catch {
    throw isChange ? uncertain('The reply was lost') : new RequestError(0, 'The node does not answer');
  }
  if (response.status === 504 && isChange) throw uncertain(json.error);
  if (!response.ok) throw new RequestError(response.status, json.error ?? `HTTP status ${response.status}`);
  return json;
}

/**
 * The text of an error as a sentence, without its Redis error code.
 * @param {unknown} error
 */
export function explain(error) {
  const text = (error instanceof Error ? error.message : String(error)).replace(/^(ERR|NOPERM) /, '');
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith('.') ? '' : '.');
}
