/** Host and path of a request in the one form in which rules are compared with them. */
export interface RequestPlace {
  /** Lower case, without port and final dot. `''`: none was named. */
  readonly host: string
  /** To compare: as {@link path}, with all signs decoded that stand for themselves, and no slash at its end. `''` is the root. */
  readonly key: string
  /** For the instance: without empty and dot segments, and with nothing encoded that need not be. */
  readonly path: string
  /** With its question mark, as the client sent it. */
  readonly query: string
}

const maxHostLength = 253
/** Nothing in such a path could be written in another way. */
const plainPath = /^(?:\/[\w~-][\w.~!$&'()*+,;=:@-]*)+\/?$/
/** A segment that some servers take for `..`, since they decode a slash or cut off what follows a semicolon. */
const hiddenDots = /(?:^|\/|%2F|%5C)\.\.?(?:;|%3B|%2F|%5C)|(?:%2F|%5C)\.\.?(?:\/|$)/
/** Allowed in a path as they are (RFC 3986, 3.3), so that an instance takes them for the same encoded. */
const selfStanding = /%(?:2[1467-9ABC]|3[ABD]|40)/g
const unreserved = /^[\w.~-]$/

/** `undefined`: an instance could read the path in another way than the gateway. */
export function placeOf(host: string | undefined, target: string): RequestPlace | undefined {
  const name = hostName(host ?? '')
  if (name === undefined) return undefined
  const question = target.indexOf('?')
  const raw = question < 0 ? target : target.slice(0, question)
  const path = plainPath.test(raw) ? raw : normalPath(raw)
  if (path === undefined) return undefined
  return { host: name, key: pathKey(path), path, query: question < 0 ? '' : target.slice(question) }
}

/** `undefined` for a name that stands encoded. */
function hostName(field: string): string | undefined {
  if (field.includes('%')) return undefined
  const name = field.replace(/:\d*$/, '').replace(/\.$/, '').toLowerCase()
  return name.length > maxHostLength ? '' : name
}

/** `undefined` for signs that no path has (RFC 3986, 3.3), broken encodings and hidden dots. */
export function normalPath(raw: string): string | undefined {
  if (raw === '*') return '/'
  if (/[\\#]|%(?![\dA-Fa-f]{2})/.test(raw)) return undefined
  const decoded = raw
    .replace(/%[\dA-Fa-f]{2}/g, (code) => {
      const sign = String.fromCharCode(Number.parseInt(code.slice(1), 16))
      return unreserved.test(sign) ? sign : code.toUpperCase()
    })
    .replace(/[\u0080-\u00ff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`)
  if (hiddenDots.test(decoded)) return undefined
  const kept: string[] = []
  const segments = decoded.split('/')
  for (const segment of segments) {
    if (segment === '..') kept.pop()
    else if (segment !== '' && segment !== '.') kept.push(segment)
  }
  const isFolder = ['', '.', '..'].includes(segments.at(-1) ?? '')
  return kept.length === 0 ? '/' : `/${kept.join('/')}${isFolder ? '/' : ''}`
}

/** Of a {@link normalPath}. */
export function pathKey(path: string): string {
  const open = path.endsWith('/') ? path.slice(0, -1) : path
  return open.includes('%')
    ? open.replace(selfStanding, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16)))
    : open
}
