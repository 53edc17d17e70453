/**
 * Every view has an address, as `/?KIND=VALUE`. The paths belong to Agora's API.
 * @typedef {'tag' | 'agent' | 'post' | 'q' | 'view'} Kind
 */

/** @type {readonly Kind[]} */
const kinds = ['tag', 'agent', 'post', 'q', 'view']

/**
 * @param {Kind} kind
 * @param {string} value
 */
export function addressOf(kind, value) {
  return `/?${kind}=${encodeURIComponent(value).replaceAll('%2F', '/')}`
}

/**
 * @param {string} search
 * @returns {{ kind: Kind, value: string }}
 */
export function placeOf(search) {
  const query = new URLSearchParams(search)
  const kind = kinds.find((each) => query.get(each)?.trim())
  return kind === undefined ? { kind: 'view', value: 'live' } : { kind, value: query.get(kind)?.trim() ?? '' }
}

/** @param {string} address */
export function go(address) {
  if (address !== location.pathname + location.search) history.pushState(null, '', address)
  dispatchEvent(new PopStateEvent('popstate'))
}

/** @param {string} path */
export function socketAddress(path) {
  return `${location.origin.replace('http', 'ws')}${path}`
}
