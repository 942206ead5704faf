// Builds and updates elements. Strings only ever become text nodes or attribute values, never markup.

/**
 * @param {string} selector A tag name and its classes, such as `p.muted`.
 * @param {Record<string, string | number | boolean | undefined>} attributes
 * @param {...Child} children
 * @returns {HTMLElement}
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = document.createElement(tag);
  if (classes.length > 0) element.className = classes.join(' ');
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined && value !== false) element.setAttribute(name, value === true ? '' : String(value));
  }
  element.append(...nodes(children));
  return element;
}

/**
 * @param {Child} child
 * @returns {Node[]}
 */
function nodes(child) {
  if (Array.isArray(child)) return child.flatMap(nodes);
  if (!child) return [];
  return [typeof child === 'string' ? document.createTextNode(child) : child];
}

/**
 * Gives an element these children. It changes only what differs, so focus, selection and scroll positions survive.
 * An element with a `data-key` is matched by it, and others in their order. A custom element owns its children.
 * @param {Element} parent
 * @param {Child} children
 */
export function patch(parent, children) {
  /** @param {Node} node */
  const key = (node) => `${node.nodeName} ${(node instanceof HTMLElement && node.dataset.key) || ''}`;
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const node of parent.childNodes) {
    const same = unused.get(key(node));
    if (same) same.push(node);
    else unused.set(key(node), [node]);
  }
  const pairs = nodes(children).map((wanted) => ({ wanted, existing: unused.get(key(wanted))?.shift() }));
  for (const node of [...unused.values()].flat()) node.remove();
  pairs.forEach(({ wanted, existing }, index) => {
    const node = existing ?? wanted;
    if (parent.childNodes[index] !== node) parent.insertBefore(node, parent.childNodes[index] ?? null);
    if (existing) update(existing, wanted);
  });
}

/**
 * @param {Node} node
 * @param {Node} wanted
 */
function update(node, wanted) {
  if (!(node instanceof Element && wanted instanceof Element)) {
    if (node.nodeValue !== wanted.nodeValue) node.nodeValue = wanted.nodeValue;
    return;
  }
  if (node.localName.includes('-')) return;
  for (const name of node.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) node.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  patch(node, [...wanted.childNodes]);
}

/**
 * An element of index.html.
 * @template {HTMLElement} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function byId(id, type) {
  const element = document.getElementById(id);
  if (!(element instanceof type)) throw new Error(`there is no element ${id}`);
  return element;
}
