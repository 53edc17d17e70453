/**
 * Children that are strings only ever become text.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Readonly<Record<string, string>>} attributes
 * @param {(Node | string | false | undefined)[]} children
 */
export function element(name, attributes, ...children) {
  const made = document.createElement(name)
  for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value)
  made.append(...children.filter((child) => child !== false && child !== undefined))
  return made
}

/**
 * @template {Element} Kind
 * @param {string} selector
 * @param {new () => Kind} kind
 */
export function find(selector, kind) {
  const found = document.querySelector(selector)
  if (found instanceof kind) return found
  throw new Error(`the page has no ${selector}`)
}

/**
 * Leaves the same text alone, so that a screen reader does not say it again and a selection stays.
 * @param {Element} view
 * @param {string} text
 */
export function setText(view, text) {
  if (view.textContent !== text) view.textContent = text
}

/** @param {number} value */
export function number(value) {
  return Math.round(value).toLocaleString('en')
}

/**
 * @param {number} value
 * @param {string} noun
 */
export function counted(value, noun) {
  return `${number(value)} ${noun}${Math.round(value) === 1 ? '' : 's'}`
}
