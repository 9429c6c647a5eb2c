// Builds elements, and updates the page in place. Text always becomes a text node: nothing here parses markup.

/** @typedef {Node | string | number | boolean | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[] | (Leaf | Leaf[])[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: Event) => void)>} Attributes */

const SVG_TAGS = ["svg", "g", "rect", "line", "path", "circle", "text", "title"];
const HANDLERS = /** @type {const} */ ([
  "onclick", "onchange", "onsubmit", "onkeydown", "onblur", "onpointerdown", "onpointermove", "onpointerleave", "onpointercancel",
]);

/**
 * Returns an element. Attributes and children that are false or missing are left out.
 * @param {string} selector The tag and its classes, such as `td.number`.
 * @param {Attributes} [attributes] `data-key` identifies the element among its siblings in `update`.
 * @param {...Child} children
 * @returns {HTMLElement}
 */
export function h(selector, attributes = {}, ...children) {
  const [tag, ...classes] = selector.split(".");
  const namespace = SVG_TAGS.includes(tag) ? "http://www.w3.org/2000/svg" : "http://www.w3.org/1999/xhtml";
  const element = /** @type {HTMLElement} */ (document.createElementNS(namespace, tag));
  element.classList.add(...classes.filter(Boolean));
  if (element.classList.length === 0) element.removeAttribute("class");
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") Object.assign(element, { [name]: value });
    else if (value != null && value !== false) element.setAttribute(name, value === true ? "" : String(value));
  }
  for (const child of children.flat(2)) {
    if (child instanceof Node) element.append(child);
    else if (child != null && typeof child !== "boolean") element.append(String(child));
  }
  return element;
}

/**
 * Gives `shown` the children of `wanted`. Elements that stay are kept, and so are the focus, a selection and text that is being typed.
 * @param {Element} shown
 * @param {Element} wanted
 */
export function update(shown, wanted) {
  const [before, after] = [byIdentity(shown), byIdentity(wanted)];
  for (const [identity, node] of before) if (!after.has(identity)) node.remove();
  let place = shown.firstChild;
  for (const [identity, node] of after) {
    const kept = before.get(identity);
    if (kept instanceof Element && node instanceof Element) adopt(kept, node);
    else if (kept && kept.nodeValue !== node.nodeValue) kept.nodeValue = node.nodeValue;
    if (kept && kept === place) place = kept.nextSibling;
    else shown.insertBefore(kept ?? node, place);
  }
}

/**
 * @param {Element} shown
 * @param {Element} wanted
 */
function adopt(shown, wanted) {
  // A row has a key and no handler that its content does not determine.
  if (shown.matches("tr[data-key]") && shown.isEqualNode(wanted)) return;
  for (const name of shown.getAttributeNames()) if (!wanted.hasAttribute(name)) shown.removeAttribute(name);
  for (const { name, value } of wanted.attributes) if (shown.getAttribute(name) !== value) shown.setAttribute(name, value);
  for (const name of HANDLERS) Reflect.set(shown, name, Reflect.get(wanted, name));
  update(shown, wanted);
}

/**
 * Returns the children by their key, or else by their tag and their number among those of that tag.
 * @param {Element} parent
 * @returns {Map<string, ChildNode>}
 */
function byIdentity(parent) {
  const [children, counts] = [new Map(), new Map()];
  for (const child of parent.childNodes) {
    const name = `${child.nodeName} ${child instanceof Element ? child.getAttribute("data-key") : ""}`;
    counts.set(name, (counts.get(name) ?? 0) + 1);
    children.set(`${counts.get(name)} ${name}`, child);
  }
  return children;
}
