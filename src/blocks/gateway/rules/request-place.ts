/** A request's host and path, normalised for matching against the gateway's rules. */
export interface RequestPlace {
  /** In lower case, without the port or a trailing dot. Empty if the request named no host. */
  readonly host: string
  /** The path for matching: like {@link path}, but decoded further and without a trailing slash. `''` is the root. */
  readonly key: string
  /** The path for the instance, without empty or dot segments and without needless percent-encoding. */
  readonly path: string
  /** The query as the client sent it, including the question mark. */
  readonly query: string
}

const maxHostLength = 253
/** Matches paths that are already normalised. */
const plainPath = /^(?:\/[\w~-][\w.~!$&'()*+,;=:@-]*)+\/?$/
/** Matches a segment that some servers take for `..`, because they decode a slash or cut at a semicolon. */
const hiddenDots = /(?:^|\/|%2F|%5C)\.\.?(?:;|%3B|%2F|%5C)|(?:%2F|%5C)\.\.?(?:\/|$)/
/** Encoded characters that a path also allows unencoded (RFC 3986, 3.3), so an instance treats both alike. */
const optionalEscapes = /%(?:2[1467-9ABC]|3[ABD]|40)/g
const unreserved = /^[\w.~-]$/

/** Returns `undefined` if an instance could interpret the host or path differently from the gateway. */
export function placeOf(host: string | undefined, target: string): RequestPlace | undefined {
  const name = hostName(host ?? '')
  if (name === undefined) return undefined
  const question = target.indexOf('?')
  const raw = question < 0 ? target : target.slice(0, question)
  const path = plainPath.test(raw) ? raw : normalPath(raw)
  if (path === undefined) return undefined
  return { host: name, key: pathKey(path), path, query: question < 0 ? '' : target.slice(question) }
}

/** Returns `undefined` for a percent-encoded name. */
function hostName(field: string): string | undefined {
  if (field.includes('%')) return undefined
  const name = field.replace(/:\d*$/, '').replace(/\.$/, '').toLowerCase()
  return name.length > maxHostLength ? '' : name
}

/** Normalises a path. Returns `undefined` for illegal characters, broken encodings or disguised dot segments. */
export function normalPath(raw: string): string | undefined {
  if (raw === '*') return '/'
  if (/[\\#]|%(?![\dA-Fa-f]{2})/.test(raw)) return undefined
  const decoded = raw
    .replace(/%[\dA-Fa-f]{2}/g, (code) => {
      const character = String.fromCharCode(Number.parseInt(code.slice(1), 16))
      return unreserved.test(character) ? character : code.toUpperCase()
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

/** Converts a {@link normalPath} to the key by which rules match it. */
export function pathKey(path: string): string {
  const trimmed = path.endsWith('/') ? path.slice(0, -1) : path
  return trimmed.includes('%')
    ? trimmed.replace(optionalEscapes, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16)))
    : trimmed
}
